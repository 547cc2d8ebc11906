import LockstepTesting
import Testing

@testable import LockstepShards

@Replicated(key: Int.self)
distributed actor Escrow {
    private var steps: [Int] = []

    /// The timers are due in one wake-up, as timers of any distance are after an outage.
    distributed func plan(_ count: Int) {
        for step in 0..<count {
            let timer = self.timer("step \(step)", after: .nanoseconds(step))
            if step.isMultiple(of: 3) { timer.pay(key + 100 + step, as: step) } else { timer.note(step) }
        }
    }

    @Keyed(by: "payee")
    distributed func pay(_ payee: Int, as step: Int) {
        steps.append(step)
        withActor(payee) { $0.steps.append(step) }
        cancelTimer("step \(step + 1)")
    }

    distributed func note(_ step: Int) { steps.append(step) }

    @Query distributed func all() -> [Int] { steps }
}

@Suite("The order of an actor's timers", .timeLimit(.minutes(2)))
struct TimerOrderTests {
    @Test("A timer that has begun to fire in another shard waits until it is due in this shard")
    func movedFiring() throws {
        var timers = KeyTimers()
        let call = try ShardMethod.wake.call(0)
        let pairs = [1, 2].map {
            (KeyItem(owner: 7, number: $0), KeyTimer(due: Int64($0), order: 0, serial: $0, call: call, otherKeys: []))
        }
        for (item, timer) in pairs { timers.set(timer, as: item, isBorrowed: false) }
        #expect(pairs.map { timers.mustWait($0, $1, isBorrowed: false) } == [true, true])
        for (item, timer) in pairs { timers.noteDue(KeyTimers.Alarm(item, timer)) }
        #expect(pairs.map { timers.mustWait($0, $1, isBorrowed: false) } == [false, true])
    }

    @Test(
        "A later timer does not pass a timer that names another key, also in a resize", arguments: [(20, 3), (3, 90)])
    func overdueTimers(actors: Int, timers: Int) async throws {
        try await withTestCluster(of: 1) { cluster in
            let escrows = try await cluster["a"].hostChecked(
                "escrows", shards: 4, placement: .everyone, options: GroupOptions()
            ) {
                Escrow(actorSystem: $0)
            }
            for key in 0..<actors { try await escrows[key].plan(timers) }
            try await escrows.shards.resize(to: 2)
            let expected = (0..<timers).filter { $0 % 3 != 1 }
            for key in 0..<actors {
                try await waitUntil { try await escrows[key].all().count >= expected.count }
                #expect(try await escrows[key].all() == expected)
            }
        }
    }
}
