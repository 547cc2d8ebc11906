import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepObjects

private func turn(_ ticket: UInt64) -> Turn { Turn(ticket: ticket, length: .seconds(600)) }

@Suite("The objects of replicated Python classes", .timeLimit(.minutes(2)))
struct ReplicatedObjectTests {
    @Test("Refused callers commit in the order of their refusals, before a caller that knows the present version")
    func order() async throws {
        try await withTestCluster(of: 1) { cluster in
            let object = try await cluster["a"].objects()["a"]
            #expect(try await object.commit([1], after: 0, in: turn(1)) == .current)
            #expect(try await object.commit([2], after: 0, in: turn(2)) == .stale(Revision(version: 1, state: [1])))
            #expect(try await object.commit([3], after: 0, in: turn(3)) == .queued)
            #expect(try await object.commit([4], after: 1, in: turn(4)) == .queued)
            #expect(try await object.revision(inTurnOf: 3) == nil)
            #expect(try await object.commit([2], after: 1, in: turn(2)) == .current)
            #expect(try await object.revision(inTurnOf: 3) == Revision(version: 2, state: [2]))
            #expect(try await object.commit([4], after: 2, in: turn(4)) == .queued)
            try await object.leaveQueue(3)
            #expect(try await object.commit([4], after: 2, in: turn(4)) == .current)
            #expect(try await object.revision(unless: 4) == nil)
        }
    }

    @Test("A caller that dies in its turn holds the next caller up for that turn alone, also through a restart")
    func deadCaller() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            var object = try await cluster["a"].objects()["a"]
            for ticket: UInt64 in [1, 2, 3] { _ = try await object.commit([1], after: 9, in: turn(ticket)) }
            try await cluster.restart()
            object = try await cluster["a"].objects()["a"]
            #expect(try await object.revision(inTurnOf: 2) == nil)
            try await cluster.advanceClock(by: .seconds(601))
            #expect(try await object.wait { try await $0.revision(inTurnOf: 2) } == Revision(version: 0, state: []))
            #expect(try await object.revision(inTurnOf: 3) == nil)
        }
    }

    @Test("A deleted object takes no memory once its queue is empty, and refuses a commit on its earlier version")
    func deletion() async throws {
        try await withTestCluster(of: 1) { cluster in
            let objects = try await cluster["a"].objects()
            _ = try await objects["a"].commit([1], after: 0, in: turn(1))
            #expect(try await objects["a"].remove(after: 1, in: turn(2)) == .current)
            #expect(try await objects.count == 0)
            #expect(
                try await objects["a"].commit([3], after: 1, in: turn(3)) == .stale(Revision(version: 0, state: [])))
            try await objects["a"].leaveQueue(3)
            #expect(try await objects.count == 0)
        }
    }

    @Test("A full queue refuses further callers")
    func fullQueue() async throws {
        try await withTestCluster(of: 1) { cluster in
            let object = try await cluster["a"].objects()["a"]
            for ticket in 1...UInt64(ReplicatedObject.queueMax) {
                _ = try await object.commit([1], after: 9, in: turn(ticket))
            }
            let error = await #expect(throws: LockstepError.self) {
                try await object.commit([1], after: 0, in: turn(.max))
            }
            #expect(error?.code == .overloaded)
        }
    }
}
