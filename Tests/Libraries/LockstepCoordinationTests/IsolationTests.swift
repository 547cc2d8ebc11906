import Lockstep
import LockstepCoordination
import Testing

private actor Tally {
    private final class Note {}

    private let note = Note()
    private(set) var count = 0

    private func raise() {
        preconditionIsolated()
        count += 1
    }

    func countUnderEachHold(of coordination: Coordination) async throws {
        let returned = try await coordination.lock("a").withLock { _ in
            await Task.yield()
            raise()
            return note
        }
        #expect(returned === note)
        try await coordination.readWriteLock("b").withReadLock { _ in raise() }
        try await coordination.readWriteLock("b").withWriteLock { _ in raise() }
        try await coordination.semaphore("c", permits: 1).withPermits { raise() }
        try await coordination.election("d").lead { _ in raise() }
        try await coordination.election("d").whileLeader(as: "a") { _ in raise() }
        try await coordination.doubleBarrier("e", parties: 1).run { raise() }
        let jobs = coordination.queue("f", of: Int.self)
        try await jobs.add(1)
        try await jobs.withNext { _ in raise() }
    }
}

@Suite("Closures under a hold run in their caller's isolation", .timeLimit(.minutes(1)))
struct IsolationTests {
    @Test("A closure changes the properties of the calling actor")
    func properties() async throws {
        try await withCoordinations(of: 1) { coordinations, _ in
            let tally = Tally()
            try await tally.countUnderEachHold(of: coordinations[0])
            #expect(await tally.count == 8)
        }
    }

    @Test("A closure changes a local variable, also through `inout`")
    func variables() async throws {
        try await withCoordinations(of: 1) { coordinations, _ in
            func raise(_ count: inout Int) async throws {
                try await coordinations[0].lock("a").withLock { _ in count += 1 }
            }
            var count = 0
            try await coordinations[0].lock("b").withLock { _ in try await raise(&count) }
            #expect(count == 1)
        }
    }
}
