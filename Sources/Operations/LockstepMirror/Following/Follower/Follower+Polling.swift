// The polls, and the way from their reports to the cut.
//
// A poll notes how far the mirror's logs are when it is sent: its **base**. The reports then say how far the logs of the
// primary cluster are. Base and ends together are a **probe**. Every entry of the base has all its causes before those
// ends, and from that `CutFinder` works out a cut.
extension Follower {
    /// The least time between two polls, and so about the least lag of a mirror.
    private static let pollIntervalMin: Int64 = 10_000_000
    /// The time between two polls for each group, because a report costs the member's pollers time for each group.
    private static let pollIntervalPerGroup: Int64 = 50_000
    /// The time between two polls of a member that is no source. The cut does not wait for the reports of such a member.
    private static let standbyPollInterval = Timing.tick / 2

    func pollIfDue(at time: Int64) {
        guard time >= nextPollAt else { return }
        nextPollAt = time + max(Self.pollIntervalMin, Int64(streams.all.count) * Self.pollIntervalPerGroup)

        let round = polls.add(base: logs.cutFinder.received, at: time)
        let lag = lag(at: time)
        let sources = Set(streams.all.map { ObjectIdentifier($0.source) })
        for member in members.values where member.hasAccepted && member.link.hasRoom {
            let isSource = sources.contains(ObjectIdentifier(member))
            guard isSource || time >= member.lastPolledAt + Self.standbyPollInterval else { continue }
            member.lastPolledAt = time
            member.enqueue(.poll(round: round, lag, bytesReceived: member.link.bytesReceived))
        }
    }

    /// Gives the cut finder a probe, if the sources of all groups have answered a poll that has not been used yet.
    func probeCut(afterReportOf reporter: MemberConnection) {
        guard let (ends, sources) = reportedEnds() else { return }

        // Each end was read after the poll that its source has last answered. So all ends were read after the earliest
        // of those polls, and that poll's base is safe.
        // The search begins with the reporter, so that a cluster without active groups gets a probe too.
        var slowest = reporter
        for source in sources where source.lastAnsweredRound < slowest.lastAnsweredRound {
            slowest = source
        }
        guard let report = slowest.lastReport else { return }
        let isUnusedPoll = report.round > lastProbedRound
        guard isUnusedPoll, let poll = polls[report.round] else { return }
        lastProbedRound = poll.round

        // A shortcut saves a round trip if the reporter is the only source. A member sends only committed entries, and it
        // reads the ends of a report after those entries were committed. So everything that has arrived is a safe base.
        let isSoleSource = sources.allSatisfy { $0 === reporter } && isOnlySender(reporter, since: poll)
        let base = isSoleSource ? logs.cutFinder.received : poll.base
        logs.cutFinder.add(CutFinder.Probe(base: base, ends: ends))

        // The clocks of the two regions may differ, so the mirror estimates by its own clock when the ends were read.
        let endsReadAt = poll.sentAt + slowest.shortestRoundTrip / 2
        let reading = LagMeter.Reading(
            ends: ends,
            round: poll.round,
            time: endsReadAt,
            primaryTime: report.time,
            bytesReceived: logs.bytesReceived,
            view: report.view,
            hosts: Set(report.hosts))
        lagMeter.add(reading)
    }

    /// Returns the end of each active group's log as its source has last reported it, and those sources. Returns nil if
    /// some group has no source that holds the history which the mirror has.
    private func reportedEnds() -> (ends: [String: UInt64], sources: [MemberConnection])? {
        var ends: [String: UInt64] = [:]
        var sources: [MemberConnection] = []
        for group in activeGroups {
            guard let source = streams[group: group]?.source,
                let log = source.heldLog(of: group),
                log.origin == logs.origin(of: group)
            else { return nil }
            ends[group] = log.end
            sources.append(source)
        }
        return (ends, sources)
    }

    /// Returns true if no entries of any other member have arrived since a poll was sent.
    private func isOnlySender(_ member: MemberConnection, since poll: PollHistory.Poll) -> Bool {
        guard lastRoundWithEntriesOfDisconnected < poll.round else { return false }
        let others = members.values.filter { $0 !== member }
        return others.allSatisfy { $0.lastRoundWithEntries < poll.round }
    }

    /// Notes in the mirror's record the time of the primary cluster up to which the cut has all updates.
    func recordTimeOfCut() {
        guard let reading = lagMeter.covered else { return }
        directory.record.completeUntil = reading.primaryTime
    }
}
