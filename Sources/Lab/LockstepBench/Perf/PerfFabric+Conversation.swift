extension PerfFabric {
    /// Lets two processes of this host exchange messages, and checks every byte. Returns the median time of an awaited
    /// message, in nanoseconds.
    package func converse() throws -> UInt64 {
        let setup = MulticastSetup(
            members: 2, senders: 2, size: 100, seconds: 0.05, groups: 1, order: .total, ringBytes: 1 << 16, fabric: self
        )
        let messages = try PerfCluster.measure(
            setup.members, command: MulticastMember.name,
            // A long timeout, so that a slow host is not mistaken for a broken fabric.
            arguments: setup.arguments + ["--failure-timeout", "10000"],
            plan: MulticastPlan(seconds: setup.seconds), silentRoundsMax: 2, fabric: self)
        return try MulticastReport(setup, messages).latency.p50
    }
}
