import LockstepTesting
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepCoordination

@Suite("Waits of a node that joins again", .timeLimit(.minutes(2)))
struct RejoiningWaitTests {
    @Test(
        "A party and a job count once, whether their node is back within its grace or later", arguments: [false, true])
    func countOnce(isLate: Bool) async throws {
        try await InterruptedCluster.run(grace: .seconds(isLate ? 4 : 3600)) { cluster in
            let shared = try await cluster.start()
            let a = shared[0]
            let c = shared[2]
            let names = ["during", "after"]
            let parties = names.map { name in Task { try await c.barrier(name, parties: 2).wait() } }
            let callers = names.map { name in
                Task { try await c.queue(name, of: Int.self).perform(3, returning: Int.self) }
            }
            for name in names {
                try await a.coordinator.group.wait {
                    $0.arrivals(at: "barrier/\(name)") == 1 && $0.itemCount(of: name) == 1
                }
            }
            var generations: [UInt64] = []
            func serve(_ name: String) async throws {
                generations.append(try await a.barrier(name, parties: 2).wait())
                _ = try await a.queue(name, of: Int.self).withNext { $0 * 2 }
            }
            try await cluster.pause {
                try await serve("during")
                if isLate { try await a.coordinator.group.wait { $0.arrivals(at: "barrier/after") == 0 } }
            }
            #expect(try await parties[0].value == generations[0])
            try await serve("after")
            #expect(try await parties[1].value == generations[1])
            for caller in callers { #expect(try await caller.value == 6) }
            try await a.coordinator.group.wait { $0.isIdle() }
        }
    }

    @Test("Waits for a state and for an item go on, and a watch has the versions that the writer got")
    func waitsGoOn() async throws {
        try await InterruptedCluster.run { cluster in
            let shared = try await cluster.start()
            let a = shared[0]
            let c = shared[2]
            let state = Task { try await c.store.group.wait(timeout: .seconds(3600)) { $0.count(of: "x") == 1 } }
            let item = Task { try await c.queue("jobs", of: Int.self).withNext(timeout: .seconds(3600)) { $0 } }
            var watch = c.map("m", of: Int.self).watch().makeAsyncIterator()
            _ = try await watch.next()
            try await a.coordinator.group.wait { !$0.isIdle() }
            try await cluster.pause {
                try await a.counter("x").add()
                try await a.queue("jobs", of: Int.self).add(7)
                #expect(await code { _ = try await c.lock("x").acquire(timeout: .milliseconds(50)) } == .timedOut)
            }
            try await state.value
            #expect(try await item.value == 7)
            guard case .all = try await watch.next() else { throw LockstepError.missed("m") }
            let version = try await a.map("m", of: Int.self).set(1, for: "k")
            guard case .set("k", let entry) = try await watch.next() else { throw LockstepError.missed("k") }
            #expect(entry.version == version)
        }
    }

    @Test(
        "Waits end with a lasting error when their node is out for good",
        arguments: [NodeConfiguration.Rejoin.never, .automatically])
    func outForGood(rejoin: NodeConfiguration.Rejoin) async throws {
        try await withCluster(of: 1, configure: { $0.rejoin = rejoin }) { nodes in
            let shared = try await nodes[0].coordination()
            let waits: [Task<Void, any Error>] = [
                Task { try await shared.election("x").lead { _ in try await Task.sleep(for: .seconds(3600)) } },
                Task { try await shared.countdownLatch("x", count: 1).wait() },
                Task { for try await _ in shared.store.group.changes {} },
                Task { try await shared.store.group.wait(timeout: .seconds(3600)) { _ in false } },
                Task { try await shared.store.group.wait(forMembers: 2, timeout: .seconds(3600)) },
            ]
            let caller = Task { try await shared.queue("jobs", of: Int.self).perform(1, returning: Int.self) }
            try await shared.coordinator.group.wait {
                $0.itemCount(of: "jobs") == 1 && $0.office("election/x").leader?.name == "a"
            }
            await nodes[0].membership.depart(because: .excluded(view: 0))
            if rejoin == .automatically { await nodes[0].leave() }
            for wait in waits {
                let error = await #expect(throws: LockstepError.self) { try await wait.value }
                #expect(error?.isTransient == false)
            }
            let error = await #expect(throws: LockstepError.self) { try await caller.value }
            #expect(error?.mayHaveRun == true)
        }
    }

    @Test("The record of ended waits is bounded, and knows which times it has forgotten")
    func endingsAreBounded() {
        var endings = Endings()
        for number in 0...Endings.countMax {
            let party = Party(ticket: Ticket(client: 1, number: UInt64(number)), owner: .member(1))
            endings.add(.entered, for: [party], at: Timestamp(nanoseconds: Int64(number)))
        }
        #expect(endings.kind(of: Ticket(client: 1, number: 0)) == nil)
        #expect(endings.kind(of: Ticket(client: 1, number: 1)) == .entered)
        #expect(!endings.isComplete(since: Timestamp(nanoseconds: 0)))
        #expect(endings.isComplete(since: Timestamp(nanoseconds: 1)))
    }
}
