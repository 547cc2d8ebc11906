import LockstepShards
import LockstepTesting
import Testing

@Replicated(key: Int.self)
distributed actor Escrow {
    private var steps: [Int] = []

    /// The timers are due in one wake-up, as timers of any distance are after an outage.
    distributed func plan(_ count: Int) {
        for step in 0..<count {
            let timer = timer("step \(step)", after: .nanoseconds(step))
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
