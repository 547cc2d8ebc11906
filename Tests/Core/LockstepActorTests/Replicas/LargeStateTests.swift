import LockstepCoreTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// A value whose encoding waits at a latch, if it names one.
struct LatchedValue: Codable, Sendable {
    /// The latches at which an encoding has blocked a task, and so a thread of Swift's pool.
    static let blockedTasks = Mutex<Set<String>>([])

    var latch = ""

    private enum CodingKeys: CodingKey { case latch }

    func encode(to encoder: any Encoder) throws {
        if !latch.isEmpty {
            let isInTask = withUnsafeCurrentTask { $0 != nil }
            if isInTask { Self.blockedTasks.withLock { _ = $0.insert(latch) } }
            Latch.named(latch).pass()
        }
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(latch, forKey: .latch)
    }
}

/// An actor with a large state whose hash takes as long as a test wants.
@Replicated
distributed actor SlowToHash {
    private var numbers: [Int] = []
    private var tail: LatchedValue = LatchedValue()

    distributed func fill(_ latch: String) {
        numbers = Array(repeating: 1, count: 10_000)
        tail.latch = latch
    }

    distributed func fillBeyondTheAudit() { numbers = Array(repeating: 1, count: 200_000) }

    distributed func grow() -> Int {
        numbers.append(1)
        return numbers.count
    }
}

@Suite("A large state", .timeLimit(.minutes(1)))
struct LargeStateTests {
    @Test("Updates run while the audit hashes a large state")
    func isAuditedBesideTheReplica() async throws {
        try await expectAnUpdateDuringAHash(#function, auditInterval: 1) { _ in }
    }

    @Test("Updates run while `stateHash()` hashes a large state")
    func isHashedForAStatusBesideTheReplica() async throws {
        try await expectAnUpdateDuringAHash(#function, auditInterval: 0) { _ = try await $0.group.stateHash() }
    }

    @Test("The status of a group and of a node does not read the state")
    func statusReadsNoState() async throws {
        try await withCluster(of: 1) { nodes in
            // A hash would wait at the latch.
            let latch = Latch.named(#function)
            defer { latch.open() }
            let handle = try await nodes[0].host("large") { SlowToHash(actorSystem: $0) }
            try await handle.fill(#function)
            #expect(try await handle.group.status().stateHash == nil)
            #expect(try await nodes[0].status.groups[0].status?.updates == 1)
        }
    }

    @Test("The audit leaves a large standard collection out, and the log names the property and its replacement")
    func auditNamesTheProperty() async throws {
        let log = LogLines()
        try await withCluster(of: 1, logger: log.logger) { nodes in
            var options = GroupOptions()
            options.auditInterval = 1
            try await nodes[0].host("large", options: options) { SlowToHash(actorSystem: $0) }.fillBeyondTheAudit()
            try await log.wait(for: "the audit no longer compares", "make \"numbers\" a `ReplicatedArray`")
        }
    }

    @Test("A slow update is blamed on a large standard collection only while a capture holds it, or has just held it")
    func copyIsNamed() {
        var watch = CopyWatch()
        var writer = StateWriter()
        writer.write(Set(0..<200_000), named: "seen")
        writer.write([1: 1], named: "small")
        var state: CapturedState? = writer.finish()
        #expect(watch.fix(within: 0) == nil)
        watch.watch(&state!)
        #expect(watch.fix(within: 0) == "make \"seen\" a `ReplicatedSet` of LockstepCollections")
        state = nil
        #expect(watch.fix(within: 60_000_000_000) != nil && watch.fix(within: -1) == nil)
    }

    private func expectAnUpdateDuringAHash(
        _ name: String, auditInterval: Int, hash: @escaping @Sendable (SlowToHash.Handle) async throws -> Void
    ) async throws {
        try await withCluster(of: 1) { nodes in
            let latch = Latch.named(name)
            defer { latch.open() }
            var options = GroupOptions()
            options.auditInterval = auditInterval
            let handle = try await nodes[0].host("large", options: options) { SlowToHash(actorSystem: $0) }
            try await handle.fill(name)
            let hashing = Task { try await hash(handle) }
            try await latch.waitForArrivals(1)
            #expect(try await handle.grow() == 10_001)
            latch.open()
            try await hashing.value
            let hasBlockedATask = LatchedValue.blockedTasks.withLock { $0.contains(name) }
            #expect(!hasBlockedATask)
        }
    }
}
