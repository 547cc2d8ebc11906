/// The limits by which a node judges the speed of members. Times are in nanoseconds.
package struct LagLimits: Sendable {
    /// The lag that always counts as normal: ``NodeConfiguration/lagLimit``.
    package let lag: Int64
    /// The time after which a member that lags without any progress is stuck.
    package let standstill: Int64
    /// The length of a node's first quarantine: ``NodeConfiguration/quarantineTime``.
    package let quarantine: Int64
    /// The number of configured nodes, of which a demotion leaves a majority.
    package let expectedNodes: Int

    package init(
        lag: Duration = .milliseconds(20), standstill: Duration = .seconds(1), quarantine: Duration = .seconds(10),
        expectedNodes: Int = 1
    ) {
        self.expectedNodes = expectedNodes
        self.lag = lag.nanoseconds
        self.standstill = standstill.nanoseconds
        self.quarantine = quarantine.nanoseconds
    }

    /// The period over which a member's delays are added up.
    package var window: Int64 { 3 * standstill }
    /// The time between two readings of the counters of a busy group.
    package var sampleInterval: Int64 { min(lag / 2, verdictInterval) }
    /// The time between two verdicts on the members.
    package var verdictInterval: Int64 { standstill / 10 }
}

extension NodeConfiguration {
    /// The time after which a member without progress is stuck. A member that may be silent for a time may also stand still for it.
    package var standstillLimit: Duration { max(.seconds(1), failureTimeout, lagLimit * 10) }

    package var lagLimits: LagLimits {
        LagLimits(lag: lagLimit, standstill: standstillLimit, quarantine: quarantineTime, expectedNodes: expecting)
    }
}
