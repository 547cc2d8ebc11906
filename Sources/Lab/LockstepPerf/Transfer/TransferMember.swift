import ArgumentParser
import CLockstep
@_spi(Services) import Lockstep

/// One member of a measurement, started by `lockstep-perf transfer`: the first has a state, and the second comes to it
/// again and again.
struct TransferMember: AsyncParsableCommand {
    static let name = "transfer-member"
    static let configuration = CommandConfiguration(
        commandName: name,
        abstract: "Be a member of a measurement. Started by 'lockstep-perf transfer'.",
        shouldDisplay: false
    )

    @OptionGroup var member: MemberOptions
    @Option var state: Int
    @Option var shape: TransferShape
    @Option var trials: Int

    private static let group = GroupID("payload")
    /// The number of updates that build the state.
    private static let steps = 64

    func run() async throws {
        if member.name == "m0" { try await give() } else { try await take() }
    }

    private func give() async throws {
        let node = try await member.join(regionBytes: 1 << 30, expecting: 1)
        let payload = try await node.host(Self.group, options: options) { TransferPayload(actorSystem: $0) }
        for step in 0..<Self.steps {
            let count = shape.count(of: state)
            let part = count * (step + 1) / Self.steps - count * step / Self.steps
            switch shape {
            case .bytes: try await payload.addBytes(part)
            case .map: try await payload.addEntries(part)
            }
        }
        // The address of a second node signals that the state is ready; a status request would add load.
        var ready = member
        ready.cluster = readyCluster
        let sign = try await ready.join(regionBytes: 1 << 30, expecting: 1)
        try SteppedMembers.say([:])
        try await member.stay()
        await sign.leave()
    }

    private func take() async throws {
        while !StatusAddress.all().contains(where: { $0.cluster == readyCluster }) {
            try await Task.sleep(for: .milliseconds(10))
        }
        for _ in 1...trials {
            let node = try await member.join(regionBytes: 1 << 30, expecting: 1)
            let memory = timeToFillMemory()
            let start = lockstep_monotonic_ns()
            let payload = try await node.host(Self.group, options: options) { TransferPayload(actorSystem: $0) }
            try await payload.group.wait(forMembers: 2)
            let end = lockstep_monotonic_ns()
            await node.leave()
            try SteppedMembers.say(["nanoseconds": UInt64(end - start), "memoryNanoseconds": memory])
        }
        try await member.stay()
    }

    /// Measures a transfer's lower bound: the time to fill fresh memory with copies of a small buffer in use.
    private func timeToFillMemory() -> UInt64 {
        let source = [UInt8](repeating: 0x5A, count: 1 << 20)
        let start = lockstep_monotonic_ns()
        var filled: [UInt8] = []
        filled.reserveCapacity(state)
        filled.withUnsafeMutableBytes {
            LargeMemory.prepare(UnsafeMutableRawBufferPointer(start: $0.baseAddress, count: state))
        }
        while filled.count < state { filled.append(contentsOf: source.prefix(state - filled.count)) }
        return UInt64(lockstep_monotonic_ns() - start)
    }

    private var readyCluster: String { member.cluster + "-ready" }

    /// The group's options, without audits: hashing the state would cause a pause of its own.
    private var options: GroupOptions {
        var options = GroupOptions()
        options.auditInterval = 0
        return options
    }
}

/// The data structure of the transferred state.
enum TransferShape: String, ExpressibleByArgument, CaseIterable {
    case bytes
    case map

    /// Returns the number of elements in a state of `bytes` bytes.
    func count(of bytes: Int) -> Int {
        switch self {
        case .bytes: bytes
        case .map: bytes / 16
        }
    }
}
