import LockstepProtocol

/// Tells a server for clients when its node stops serving for longer than a failover takes, and when the node serves again.
@_spi(Services)
public struct OutageWatch: Sendable {
    private static let interval = Duration.milliseconds(500)
    /// The age of an expired lease from which the node counts as cut off. Each view change interrupts the lease for a moment.
    private static let leaseAgeMax = Duration.milliseconds(500)

    private let node: Node
    /// The last incarnation that has had the state of its groups.
    private var loaded: UInt64

    /// Begins to watch a node that has the state of its groups.
    public init(_ node: Node) {
        self.node = node
        loaded = node.membership.me.incarnation
    }

    /// The time for which clients wait at a node that may be back at any moment.
    public var timeout: Duration { .seconds(5) + node.configuration.failureTimeout.clamped * 5 }

    /// Waits until clients should use another node, and returns the reason. Throws only `CancellationError`.
    public mutating func waitForOutage() async throws -> String {
        // The intervals are added up, so that a pause of the whole process does not count.
        var waited = Duration.zero
        while true {
            guard await LocalClock.tick(every: Self.interval) else { throw CancellationError() }
            guard let reason = await obstacle() else {
                waited = .zero
                continue
            }
            waited += Self.interval
            if waited >= timeout || node.hasEnded || node.lifecycle.monitor.keptOut != nil { return reason }
        }
    }

    /// Waits until the node serves again, and returns false if it never will. Throws only `CancellationError`.
    public mutating func waitForReturn() async throws -> Bool {
        while await obstacle() != nil {
            if node.hasEnded || node.hasLeft { return false }
            try await sleep(for: Self.interval / 10)
        }
        return true
    }

    /// Counts connections of another system's clients in or out, for `lockstep status`.
    public func noteClients(_ change: Int, of system: String) {
        node.lifecycle.monitor.noteClients(change, of: system)
    }

    /// Keeps the node from being ready while one of its ports is closed.
    public func notePort(_ address: NodeAddress, isClosed: Bool) {
        node.lifecycle.monitor.notePort(address, isClosed: isClosed)
    }

    /// Returns the reason why the node cannot serve at this moment.
    private mutating func obstacle() async -> String? {
        let incarnation = node.lifecycle.incarnation
        let readiness = node.lifecycle.monitor.readiness
        guard readiness.state == .member else { return readiness.obstacle }
        guard node.timeSinceLeaseExpired < Self.leaseAgeMax else { return "The node has no contact with a quorum." }
        if let stall = incarnation.registry.pollers.log?.stall { return stall }
        let present = incarnation.membership.me.incarnation
        guard present != loaded else { return nil }
        let report = await node.report()
        let isCurrent = report.members.contains { $0.incarnation == present }
        let isLoading = report.groups.contains { $0.state == .restoring || $0.state == .busy }
        guard isCurrent, !isLoading else { return "The node has joined again, and fetches the state of its groups." }
        loaded = present
        return nil
    }
}
