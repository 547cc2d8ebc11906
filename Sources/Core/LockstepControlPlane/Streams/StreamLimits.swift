/// The times for which the connections of a process to other hosts may make no progress.
package struct StreamLimits: Sendable {
    /// The limit for the channels of the fabric, for which the whole cluster waits.
    let short: Duration

    /// The limit for all other connections, and for idle connections.
    package let long: Duration

    /// Creates the limits of a node. A process that is no member, such as a mirror, has the least limits.
    ///
    /// - Parameter standstill: The time after which a member that makes no progress is demoted.
    package init(standstill: Duration = .seconds(1)) {
        // The demotion comes first, because a majority can tell which end of a stalled channel is at fault.
        short = standstill * 3 / 2
        long = standstill * 10
    }

    /// Returns the limit of a connection; nil for a client's connection, whose limit the client chooses.
    package func limit(for purpose: StreamPurpose) -> StreamLimit? {
        switch purpose {
        case .clients:
            nil
        case .rendezvous, .mesh:
            StreamLimit(stalled: long, idle: long, waitsForReader: false)
        case .channels, .mirror:
            // A stage of a pipeline reads nothing while it computes, and a mirror while it waits for its disk.
            StreamLimit(stalled: long, idle: long, waitsForReader: true)
        case .membership, .polling, .polling1, .polling2, .polling3, .polling4, .polling5, .polling6, .polling7:
            // The membership decides about a member whose process is slow.
            StreamLimit(stalled: short, idle: long, waitsForReader: true)
        }
    }
}

/// The time limit of one connection between hosts.
package struct StreamLimit: Sendable {
    /// The time for which bytes may wait while the peer's host acknowledges none.
    package let stalled: Duration
    /// The time for which the peer's host may be silent while no bytes wait: at least ten seconds.
    package let idle: Duration
    /// True if the connection stays while the peer's host answers and its process does not read.
    package let waitsForReader: Bool

    package init(stalled: Duration, idle: Duration, waitsForReader: Bool) {
        self.stalled = stalled
        self.idle = idle
        self.waitsForReader = waitsForReader
    }
}
