import ArgumentParser
import DequeModule
import Glibc
import Lockstep
import LockstepConsole
import LockstepLog
import LockstepProcessCluster
import Logging
import Synchronization

/// One member of a measurement, started by `lockstep-perf durable`.
struct DurableMember: AsyncParsableCommand {
    static let name = "durable-member"
    static let configuration = CommandConfiguration(
        commandName: name,
        abstract: "Be a member of a measurement. Started by 'lockstep-perf durable'.",
        shouldDisplay: false
    )

    @OptionGroup var member: MemberOptions
    @Option var folder: String
    @Option var seconds: Double
    @Option var missed: UInt64
    @Option var megabytes: Int

    private typealias Figures = SteppedMembers.Figures

    /// The unanswered updates of a member: enough to go on calling while the disk writes.
    private static let window = 8192

    func run() async throws {
        let signals = ProgramSignals.sequence(SIGUSR1)
        let start = Stopwatch()
        let node = try await member.join(
            regionBytes: 1 << 30, logLevel: .info, dataDirectory: "\(folder)/\(member.name)")
        var groups = Groups(node: node, largeBytes: megabytes << 20)
        try SteppedMembers.say(["total": try await groups.hosted(.durable).total(), "nanoseconds": start.nanoseconds])
        for await _ in signals {
            let step: DurableStep = try SteppedMembers.step(in: folder)
            let tally = try await groups.hosted(Groups.Kind(step))
            // Calls are made on the poller, as in `lockstep-perf calls`. Plain writes would block it.
            let executor: (any TaskExecutor)? = step == .writeToDisk ? nil : node.executor
            try SteppedMembers.say(
                try await Task(executorPreference: executor) { try await perform(step, on: tally) }.value)
        }
    }

    private func perform(_ step: DurableStep, on tally: DurableTally.Handle) async throws -> Figures {
        let start = Stopwatch()
        switch step {
        case .pipeline, .pipelineInMemory:
            // The clock is read now and then, because that takes time too.
            let calls = try await pipeline(to: tally) { $0 % 256 != 0 || start.seconds < seconds }
            return ["calls": calls, "nanoseconds": start.nanoseconds]
        case .makeMissed: return ["calls": try await pipeline(to: tally) { $0 < missed }]
        case .callOneByOne:
            let times = try await call(tally) { start.seconds < seconds }
            return ["calls": times.count, "p50": times.percentile(0.5), "p99": times.percentile(0.99)]
        case .writeToDisk: return ["p50": try writeToDisk().percentile(0.5)]
        case .takeSnapshot: return ["version": try await tally.group.takeSnapshot()]
        case .hostLarge: return [:]
        case .callDuringSnapshot: return try await callDuringSnapshot(tally)
        }
    }

    // MARK: - Calls

    /// Returns the number of updates, when all are answered.
    private func pipeline(to tally: DurableTally.Handle, while goesOn: (UInt64) -> Bool) async throws -> UInt64 {
        var calls = Deque<Call<UInt64>>()
        var count = UInt64(0)
        repeat {
            calls.append(try await tally.pipeline.record(DurableStep.payload))
            if calls.count == Self.window { _ = try await calls.removeFirst().value }
            count += 1
        } while goesOn(count)
        while let call = calls.popFirst() { _ = try await call.value }
        return count
    }

    private func call(_ tally: DurableTally.Handle, while goesOn: () -> Bool) async throws -> LatencyHistogram {
        var times = LatencyHistogram()
        repeat {
            let start = Stopwatch()
            _ = try await tally.record(DurableStep.payload)
            times.record(start.nanoseconds)
        } while goesOn()
        return times
    }

    /// Returns the longest update during a snapshot, the longest in an equal time without one, and the time of a copy.
    private func callDuringSnapshot(_ tally: DurableTally.Handle) async throws -> Figures {
        let isWritten = Atomic(false)
        let start = Stopwatch()
        let snapshot = Task {
            defer { isWritten.store(true, ordering: .relaxed) }
            try await tally.group.takeSnapshot()
        }
        let during = try await call(tally) { !isWritten.load(ordering: .relaxed) }
        try await snapshot.value
        let end = 2 * start.seconds
        let without = try await call(tally) { start.seconds < end }
        let original = [UInt8](repeating: 0x5A, count: megabytes << 20)
        return ["during": during.max, "without": without.max, "copy": Self.timeCopy(of: original)]
    }

    // MARK: - Limits

    /// Times the first change of a shared array. The optimizer would remove a copy that is never read.
    @inline(never) @_optimize(none)
    private static func timeCopy(of original: [UInt8]) -> UInt64 {
        var copy = original
        let start = Stopwatch()
        copy[0] &+= 1
        return withExtendedLifetime((original, copy)) { start.nanoseconds }
    }

    /// Times synced writes of one block as the log makes them: past the cache, into a file that was filled before.
    private func writeToDisk() throws -> LatencyHistogram {
        let disk = LocalDisk(folder)
        let file = try disk.open("\(member.name)-writes", forWriting: true, isDirect: true)
        let bytes = UnsafeMutableRawBufferPointer.allocate(
            byteCount: LogStore.usualSegmentBytes, alignment: disk.blockBytes)
        defer { bytes.deallocate() }
        bytes.initializeMemory(as: UInt8.self, repeating: 0x5A)
        if try file.size() == 0 { try file.write(UnsafeRawBufferPointer(bytes), at: 0) }
        try file.sync()
        var offset = 0
        return try LatencyHistogram(seconds: seconds) {
            try file.write(UnsafeRawBufferPointer(rebasing: bytes[..<disk.blockBytes]), at: offset)
            try file.sync()
            offset = (offset + disk.blockBytes) % bytes.count
        }
    }
}

/// The groups of a member. Each is hosted at its first step, so a member that comes back catches up with one group only.
private struct Groups {
    enum Kind: String {
        case memory, durable, large

        init(_ step: DurableStep) {
            switch step {
            case .pipelineInMemory: self = .memory
            case .hostLarge, .callDuringSnapshot: self = .large
            default: self = .durable
            }
        }
    }

    let node: Node
    let largeBytes: Int
    var handles: [Kind: DurableTally.Handle] = [:]

    /// Returns a group, once this member has its state.
    mutating func hosted(_ kind: Kind) async throws -> DurableTally.Handle {
        if let handle = handles[kind] { return handle }
        var options = GroupOptions(durability: kind == .memory ? .inMemory : .everyMember)
        // An audit of the large state, or another member's snapshot, would be a delay of its own.
        if kind == .large {
            options.auditInterval = 0
            options.snapshots.logBytes = 1 << 40
        }
        let bytes = kind == .large ? largeBytes : 1
        let handle = try await node.host(GroupID(kind.rawValue), options: options) {
            DurableTally(ballastBytes: bytes, actorSystem: $0)
        }
        _ = try await handle.total()
        handles[kind] = handle
        return handle
    }
}
