extension NodeReport {
    /// A fault that a running node has found, with the next step. The page and `lockstep doctor --cluster` show it.
    public struct Problem: Sendable, Hashable, Codable {
        /// The urgency of a problem: with a `failure` some calls cannot succeed, and with a `warning` they still do.
        public enum Severity: String, Sendable, Codable { case warning, failure }

        /// The part of the system that a problem concerns.
        public enum Topic: String, Sendable, Codable, CaseIterable {
            case node, member, group, poller, disk, quota, clock, resource, mirror
        }

        /// The urgency of the problem.
        public let severity: Severity
        /// The part of the system that the problem concerns.
        public let topic: Topic
        /// The fault, as a sentence.
        public let text: String
        /// The next step for an operator, as a sentence.
        public let advice: String

        /// The next step for a node that is in quarantine, or has failed its probation.
        package static let keptOutAdvice = """
            Check the disk, the network and the processor quota of that node. It returns by itself, and a restart does not shorten the \
            wait: see docs/operating/slow-members.md.
            """
    }
}

/// Derives the problems of a node from a report, and from the growth of its counters since an earlier one.
struct Diagnosis {
    private(set) var problems: [NodeReport.Problem] = []

    init(_ report: NodeReport, since earlier: NodeReport?) {
        checkSilence(report)
        checkNode(report)
        for group in report.groups { check(group, on: report.pollers[group.poller], at: report.takenAt) }
        checkDemotions(report)
        checkMembers(report)
        if let mirror = report.mirror { check(mirror) }
        for use in report.resources where use.fraction >= 0.9 { check(use) }
        if let earlier { checkGrowth(from: earlier, to: report) }
    }

    private mutating func add(
        _ severity: NodeReport.Problem.Severity, _ topic: NodeReport.Problem.Topic, _ text: String, _ advice: String
    ) {
        // One cause often affects all groups.
        guard problems.count(where: { $0.topic == topic && $0.severity == severity }) < 10 else { return }
        problems.append(NodeReport.Problem(severity: severity, topic: topic, text: text, advice: advice))
    }

    private func text(_ seconds: Double) -> String {
        abs(seconds) < 10 ? "\(Int(seconds * 1000)) ms" : "\(Int(seconds)) s"
    }

    /// Names the members that are not heard. They come first, since they cause most other problems of an outage.
    private mutating func checkSilence(_ report: NodeReport) {
        let names = report.members.filter { report.silent.contains($0.incarnation) }.map {
            "\"\($0.name)\""
        }
        guard !names.isEmpty else { return }
        let silence = "This node does not hear \(names.joined(separator: ", "))"
        if report.hearsMajority {
            add(
                .warning, .member, "\(silence), and the view has not changed yet.",
                "If this lasts, start the missing nodes or repair the network; the cluster then recovers by itself.")
        } else {
            add(.failure, .member, "\(silence), so it has no majority and delivers nothing new.", OutageAdvice.text)
        }
    }

    private mutating func checkNode(_ report: NodeReport) {
        if let obstacle = report.obstacle, report.isKeptOut {
            add(.failure, .node, obstacle, NodeReport.Problem.keptOutAdvice)
        } else if let obstacle = report.obstacle {
            add(
                .failure, .node, obstacle,
                "If this lasts, read the node's log, and check that it reaches the other members.")
        } else if let port = report.closedPort {
            add(
                .failure, .node, "The port \(port) is not open again yet.",
                "The port opens when the node has the state of its groups. If this lasts, read the node's log.")
        }
        for (index, poller) in report.pollers.enumerated() where poller.isStuck {
            add(
                .failure, .poller,
                "Poller \(index) has been busy for \(text(poller.busySeconds)), and its groups wait.",
                "The log names the method when it ends. Split its work, or host its group on a dedicated thread.")
        }
        if let expiry = report.certificateExpiry, case let left = expiry - Int(report.time / 1_000_000_000),
            left < 14 * 86_400
        {
            add(
                left > 0 ? .warning : .failure, .node,
                "The node's certificate or its authority is valid until \(utcText(expiry)). After that no new connection opens.",
                "Renew the files with `lockstep certificate node --renew`. The node uses them without a restart.")
        }
        if report.clockStepSeconds != 0 {
            add(
                .warning, .clock, "The wall clock has stepped by \(text(report.clockStepSeconds)).",
                "Let the time service slew the clock, and do not suspend the host.")
        }
        for clock in report.wrongClocks { add(.warning, .clock, clock.text, WrongClock.advice) }
    }

    private mutating func check(_ group: NodeReport.Group, on poller: NodeReport.PollerReport, at time: Int64) {
        if let divergence = group.replica.divergence {
            add(
                divergence.isRepaired ? .warning : .failure, .group, "In the group \"\(group.name)\", \(divergence).",
                "Look for an update that is not deterministic. The log of a stopped replica names the file with its state."
            )
        }
        if let loss = group.stateLoss {
            add(
                .warning, .group, "The group \"\(group.name)\" may have lost acknowledged updates: \(loss).",
                "Check the group's state. Make the group durable if it must survive the loss of a majority.")
        }
        for note in group.replica.notes {
            if let advice = note.advice {
                add(.warning, .group, "In the group \"\(group.name)\", \(note.text)", advice)
            }
        }
        if let obstacle = group.obstacle {
            let passes =
                [.restoring, .recovering, .busy].contains(group.state) || group.waitsForRollout
                || group.isInCommonPause(at: time)
            add(
                passes ? .warning : .failure, .group, obstacle,
                "`lockstep status --groups` shows its replicas and their progress.")
        }
        if group.busySeconds >= 0.5, poller.busySeconds == 0 {
            add(
                .warning, .group, "The thread of the group \"\(group.name)\" is \(text(group.busySeconds)) behind.",
                "Send fewer updates, or give this host more processor time.")
        }
    }

    private mutating func checkDemotions(_ report: NodeReport) {
        for quarantine in report.quarantines {
            let seconds = Int((quarantine.remaining / .seconds(1)).rounded(.up))
            let wait = seconds > 0 ? "stays in quarantine for \(seconds) s" : "has not passed its probation yet"
            add(
                .warning, .member,
                "The node \"\(quarantine.node)\" was left out as \(quarantine.reason.rawValue), and \(wait).",
                "Start that node if it is down. \(NodeReport.Problem.keptOutAdvice)")
        }
        for name in report.slowMembers {
            add(
                .warning, .member, "A majority finds the member \"\(name)\" slow, and it is still in the view.",
                "A member is demoted only if the cluster can spare it. Start the missing nodes, or fix the slow member: see docs/operating/slow-members.md."
            )
        }
    }

    private mutating func checkMembers(_ report: NodeReport) {
        if report.state == .member, report.members.count + report.quarantines.count < report.expected {
            add(
                .warning, .member, "The view has \(report.members.count) of \(report.expected) expected members.",
                "Start the missing nodes: `lockstep status --groups` shows why they are gone. If you have taken them out, lower `expecting`."
            )
        }
        for member in report.members where member.role == .witness && !report.voters.contains(member.name) {
            add(
                .warning, .member, "The witness \"\(member.name)\" has no vote, because it is not among the voters.",
                "Give it a vote with `lockstep admit \(member.name)`, and add its address to the seeds of all nodes.")
        }
        if !report.voterAddresses.isEmpty, report.voterAddresses != report.seeds.map(\.description).sorted() {
            add(
                .warning, .node, "The seeds of this node are no longer the voters of its cluster.",
                "Set `seeds` to \(listed(report.voterAddresses)) on all nodes.")
        }
        let advice =
            """
            Open its status page, or run `lockstep doctor --cluster \(report.cluster)` on its host. If that shows no \
            problem, check the network, and whether its process pauses.
            """
        var named: Set<String> = []
        for group in report.groups {
            for slow in group.delayedBy where slow.duration >= .milliseconds(100) && named.insert(slow.name).inserted {
                add(
                    .warning, .member,
                    "The member \"\(slow.name)\" has delayed the group \"\(group.name)\" for \(text(slow.duration / .seconds(1))).",
                    advice)
            }
        }
        let shortDelay = text(NodeReport.Group.shortDelay / .seconds(1))
        for name in report.oftenLate where !named.contains(name) {
            add(.warning, .member, "The member \"\(name)\" keeps delaying updates by \(shortDelay) or more.", advice)
        }
    }

    private mutating func check(_ mirror: NodeStatus.Mirror) {
        if mirror.lagSeconds >= 10 {
            add(
                .warning, .mirror,
                "The mirror is \(text(mirror.lagSeconds)) behind. \(mirror.obstacle ?? "It receives the updates late.")",
                "A forced promotion would lose that much. Check that `lockstep mirror run` runs, and check its link and its disk."
            )
        }
        if mirror.lacksWitness {
            add(
                .warning, .mirror, "This node has no lease from its witness (\(mirror.policy)).",
                "The cluster stops if it loses its mirror too. Start `lockstep mirror witness`; this node's log says why a running witness refuses."
            )
        }
    }

    private mutating func check(_ use: ResourceUse) {
        let advice: String
        switch use.kind {
        // A fast sender fills its ring, and members release its space in batches.
        case .ring, .transferChunks: return
        // A history or a pool is full in a healthy node.
        case .keptChanges, .keptChangeBytes, .keptOutcomes, .keptReplicas, .keptBuffers: return
        case .disk: advice = "Delete data, make room on the disk, or keep a shorter history."
        case .diskReserve:
            advice =
                "Delete data, or make room on the disk. At this limit the node is demoted, or all members refuse growth."
        case .region: advice = "Raise `regionBytes`, or lower `ringBytes`."
        case .memory: advice = "Give the process more memory, or keep less state."
        case .descriptors: advice = "Raise the limit of open files (`ulimit -n`, `LimitNOFILE`)."
        case .backlog, .unapplied, .transferBacklog:
            advice = "This replica or a disk does not keep up. Send fewer updates."
        default: advice = "Lower the load: docs/operating/limits.md says what happens at this limit."
        }
        let owner = use.group.map { " of the group \"\($0)\"" } ?? ""
        add(
            (use.kind == .disk || use.kind == .diskReserve) && use.fraction >= 0.99 ? .failure : .warning, .resource,
            "`\(use.kind.rawValue)`\(owner) is at \(use.used) of \(use.limit).", advice)
    }

    private mutating func checkGrowth(from earlier: NodeReport, to report: NodeReport) {
        let seconds = Double(report.takenAt - earlier.takenAt) / 1e9
        if let disk = report.disk, let before = earlier.disk?.writes, disk.writes.count > before.count,
            case let mean = (disk.writes.seconds - before.seconds) / Double(disk.writes.count - before.count),
            mean >= 0.02
        {
            add(
                .warning, .disk, "A write to \"\(disk.path)\" takes \(text(mean)) on average.",
                "Durable updates wait for the slowest disk. Stop other writers, or move the directory to a faster disk."
            )
        }
        // The kernel adds up the times of all processors.
        if case let throttled = min(report.throttledSeconds - earlier.throttledSeconds, seconds),
            throttled > seconds / 100
        {
            add(
                .warning, .quota, "A processor quota has stopped this node for \(text(throttled)) in \(text(seconds)).",
                "All members wait meanwhile. Raise or remove the quota (`limits.cpu`, `CPUQuota`).")
        }
        for (group, before) in zip(report.groups, earlier.groups) where group.name == before.name {
            let count = group.replica.slowUpdates - before.replica.slowUpdates
            guard Double(count) >= max(2, seconds) else { continue }
            add(
                .warning, .group,
                "\(count) calls of the group \"\(group.name)\" in \(text(seconds)) ran for over 5 ms each.",
                "The log names the methods. If other members do not report this, give this host more processor time.")
        }
    }
}
