import LockstepProtocol

/// The clock and the network that a test cluster of `LockstepTesting` gives to one of its nodes.
package final class TestHooks: Sendable, Hashable {
    /// Returns the nanoseconds by which the time of the node's groups is ahead of the wall clock.
    package let clockAdvance: @Sendable () -> Int64
    package let connectionFilter: ConnectionFilter
    /// The rules of the founding that hold. A test takes one out, to see that its checker notices.
    package let rules: Rules

    package init(
        clockAdvance: @escaping @Sendable () -> Int64, connectionFilter: @escaping ConnectionFilter, rules: Rules = .all
    ) {
        self.rules = rules
        self.clockAdvance = clockAdvance
        self.connectionFilter = connectionFilter
    }

    package static func == (one: TestHooks, other: TestHooks) -> Bool { one === other }

    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

/// Returns true if a connection to an address may be made. `close` ends that connection at any later time.
package typealias ConnectionFilter = @Sendable (NodeAddress, _ close: @escaping @Sendable () async -> Void) -> Bool
