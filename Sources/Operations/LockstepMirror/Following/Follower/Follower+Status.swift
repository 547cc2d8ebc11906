import Lockstep

// The follower's status for an operator: the lag of the mirror, and the reason for that lag.
extension Follower {
    /// Returns the distance of the cut from the primary cluster.
    func lag(at time: Int64) -> Lag {
        let unsentBytes = members.values.compactMap(\.lastReport?.backlogBytes).reduce(0, +)
        // The lag has two parts: the bytes that the members have not sent, and the bytes that have arrived since
        // the last reading that the cut covers.
        var lag = Lag(bytes: unsentBytes + logs.bytesReceived)
        if let reading = lagMeter.covered {
            lag.nanoseconds = time - reading.time
            lag.bytes -= reading.bytesReceived
        }
        if lag.exceeds(Timing.ordinaryLagMax) { lag.obstacle = obstacle }
        return lag
    }

    /// True if the cut cannot move, because some active group has no source that holds its log.
    var isCutBlocked: Bool { !activeGroups.allSatisfy(hasWorkingSource) }

    /// The reason why the cut does not move, as a sentence; nil if the mirror only waits for entries.
    var obstacle: String? {
        if let generalReason = connectionObstacle {
            // The error of a connection, such as a wrong key, tells the operator more than the general reason.
            return lastConnectionError ?? generalReason
        }
        guard members.values.contains(where: \.isCurrent) else {
            return "No member that can be reached has a majority."
        }
        return groupObstacle
    }

    private var connectionObstacle: String? {
        let hosts = hosts
        if members.isEmpty, hosts.isEmpty { return "No member of the cluster can be reached." }
        guard let name = hosts.first(where: { !isAccepted(by: $0) })?.name else { return nil }

        // Attaching and pausing need all members. Following needs only some member.
        let needsAllMembers = !directory.record.isAttached || phase != .following
        let hasSomeMember = members.values.contains(where: \.hasAccepted)
        guard needsAllMembers || !hasSomeMember else { return nil }

        let hasAnsweredBefore = directory.record.policies[name] != nil
        if hasAnsweredBefore { return "The member \"\(name)\" does not answer the mirror." }
        return """
            The member "\(name)" does not answer the mirror. It cannot be reached, or lacks the setting LOCKSTEP_MIRROR: give all \
            nodes `witness:HOST:PORT`, `stop-with-mirror` or `no-fence`.
            """
    }

    private var groupObstacle: String? {
        let groups = activeGroups.sorted()
        for group in groups {
            guard hasWorkingSource(group) else {
                return "No member that can be reached runs \"\(group)\". `lockstep status` says why."
            }
            guard logs.cutFinder.allowsCuts(of: group) else {
                let loadingCount = groups.count { !logs.cutFinder.allowsCuts(of: $0) }
                return "The mirror loads the snapshots of \(loadingCount) groups."
            }
        }
        return nil
    }
}
