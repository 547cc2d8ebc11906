import DequeModule
import Lockstep
import LockstepLog

/// The loop of a mirror. It polls the members of the primary cluster, follows each group on one of its holders, and grants leases.
final class Follower {
    private final class Member {
        let name: String
        let link: Link<MemberMessage, MirrorMessage>
        var isWelcome = false
        var outbox: [MirrorMessage] = []
        /// The last poll that the member was sent, and its time.
        var poll = (round: UInt64(0), time: Int64.min)
        var report: Report?
        var standings: [String: Standing] = [:]
        /// The last round before which the member has delivered entries.
        var deliveredIn: UInt64 = 0
        var shortestRoundTrip = Int64.max
        var snapshot: (stream: Stream, files: [SnapshotWriter])?
        /// The hosts of the member's last view, once the member has ended for good.
        var lastHosts: [UInt64]?

        init(_ name: String, _ link: Link<MemberMessage, MirrorMessage>) { (self.name, self.link) = (name, link) }

        var isCurrent: Bool { report?.isCurrent == true }

        func holding(of group: String) -> (origin: UInt64, end: UInt64)? {
            if isCurrent, case .held(let origin, let end)? = standings[group] { (origin, end) } else { nil }
        }
    }

    /// The transfer of one group's log from one member.
    private final class Source {
        let (stream, group, origin): (Stream, String, UInt64)
        let member: Member
        /// The last time at which the member was known to hold the group.
        var heldAt = now()
        var wantsSnapshot = false

        init(_ stream: Stream, of group: String, origin: UInt64, from member: Member) {
            (self.stream, self.group, self.origin, self.member) = (stream, group, origin, member)
        }
    }

    /// A poll of the members, with the entries that the mirror had before it.
    private typealias Round = (number: UInt64, time: Int64, base: [String: UInt64])

    private static let roundsMax = 512
    /// The time for which a group stays with a member that does not hold it, as during a view change.
    private static let sourcePatience: Int64 = 300_000_000

    let logs: MirroredLogs
    private(set) var meter = LagMeter()
    /// The last problem that has ended a connection, if a user must fix it.
    private(set) var flaw: String?
    private let channels: Channels
    private let greeting: Greeting
    private let view: () -> [View.Member]
    /// The connections, by the incarnations of their members.
    private var members: [UInt64: Member] = [:]
    private var sources: [String: Source] = [:]
    private var streams: [Stream: Source] = [:]
    private var lastStream: Stream = 0
    /// The members that have dropped a group, and the times until which they are not asked for it again.
    private var avoided: [String: (member: String, until: Int64)] = [:]
    private var deleted: Set<DeletedHistory> = []
    private var rounds: Deque<Round> = []
    private var (lastRound, probedRound): (UInt64, UInt64) = (0, 0)
    /// The first round after the last member has accepted the greeting.
    private var greetedRound: UInt64 = 0
    private var (pollAt, tickAt, pruneAt): (Int64, Int64, Int64) = (0, 0, 0)
    private var hasNewReport = false
    private var isSuperseding = false

    private var directory: MirrorDirectory { logs.directory }

    /// - Parameters:
    ///   - view: Returns the members of the primary cluster, as far as they are known.
    ///   - pauses: True stops the primary cluster, for a planned promotion.
    init(
        _ directory: MirrorDirectory, _ credentials: ChannelCredentials, pauses: Bool,
        view: @escaping () -> [View.Member]
    ) throws {
        let record = directory.record
        greeting = Greeting(mirror: record.id, replaced: record.replaced, session: record.session, pauses: pauses)
        (logs, channels) = (try MirroredLogs(directory, verifying: !pauses), try Channels(credentials))
        self.view = view
    }

    /// Waits for messages for a tenth of a second at most, and handles them.
    ///
    /// - Throws: An error of the disk, or the reason why this directory cannot be the mirror of the cluster.
    func turn() throws {
        for (channel, event) in channels.takeEvents(waitingUntil: min(members.isEmpty ? .max : pollAt, tickAt)) {
            guard let (incarnation, member) = members.first(where: { $1.link.channel == channel }) else { continue }
            switch event {
            case .opened: member.link.send([.hello(greeting)])
            case .message(let piece, _):
                for message in member.link.receive(piece) { try receive(message, from: member) }
            case .closed(let flaw):
                self.flaw = flaw ?? self.flaw
                if member.lastHosts == nil { members[incarnation] = nil }
                for source in streams.values where source.member === member { end(source) }
            }
        }
        // Before the disk is written, so that a poll's round trip and the write overlap.
        if now() >= pollAt, !isSuperseding { poll() }
        flushLinks()
        try logs.commit()
        meter.note(logs.finder)
        if exchange(&hasNewReport, with: false), !isSuperseding { chooseSources() }
        if now() >= tickAt, !isSuperseding { try tick() }
        if isSuperseding { tickAt = now() + Pace.tick; pollAt = tickAt }
        flushLinks()
    }

    private func flushLinks() {
        for member in members.values {
            member.link.flush()
            member.link.send(exchange(&member.outbox, with: []))
        }
    }

    // MARK: - Connections

    private var hosts: [View.Member] { view().filter { $0.role != .witness } }

    /// The names of the members that have not accepted this mirror.
    private var unconnected: [String] { hosts.filter { members[$0.incarnation]?.isWelcome != true }.map(\.name) }

    private func tick() throws {
        tickAt = now() + Pace.tick
        let hosts = hosts
        for (incarnation, member) in members
        where member.link.isSilent || !hosts.contains(where: { $0.incarnation == incarnation }) {
            member.link.close()
        }
        for host in hosts where members[host.incarnation] == nil {
            var address = host.channelAddress
            address.isForMirror = true
            members[host.incarnation] = channels.open(to: address).map { Member(host.name, Link($0, of: channels)) }
        }
        if !hosts.isEmpty, unconnected.isEmpty {
            directory.record.isAttached = true
            directory.record.policies = directory.record.policies.filter { name, _ in hosts.contains { $0.name == name }
            }
        }
        for source in sources.values where !source.wantsSnapshot {
            guard let index = logs.wantedSnapshot(of: source.group) else { continue }
            source.wantsSnapshot = true
            source.member.outbox.append(.wantSnapshot(source.stream, from: index))
        }
        if directory.record.completeUntil == nil { noteCompleteness() }
        if now() >= pruneAt {
            pruneAt = now() + 10 * Pace.tick
            noteCompleteness()
            try logs.prune()
        }
        try directory.flush()
    }

    /// Records up to which time the cut is complete.
    func noteCompleteness() {
        if let time = meter.covered?.primaryTime { directory.record.completeUntil = time }
    }

    private func poll() {
        // A survey takes the pollers time for each group.
        pollAt = now() + max(10_000_000, Int64(sources.count) * 50_000)
        lastRound += 1
        rounds.append((lastRound, now(), logs.finder.received))
        if rounds.count > Self.roundsMax { rounds.removeFirst() }
        let (lag, serving) = (lag, Set(sources.values.map { ObjectIdentifier($0.member) }))
        for member in members.values where member.isWelcome && member.link.hasRoom {
            let isDue = serving.contains(ObjectIdentifier(member)) || now() >= member.poll.time + Pace.tick / 2
            guard isDue else { continue }
            member.poll = (lastRound, now())
            member.outbox.append(.poll(round: lastRound, lag))
        }
    }

    // MARK: - Receiving

    private func receive(_ message: MemberMessage, from member: Member) throws {
        switch message {
        case .welcome(let policy):
            (member.isWelcome, greetedRound, flaw, tickAt) = (true, lastRound + 1, nil, 0)
            directory.record.policies[member.name] = policy
        case .refusal(let sentence, let isReplaced):
            directory.record.isReplaced = isReplaced
            try directory.flush()
            throw LockstepError(.invalidConfiguration, sentence)
        case .askLease(let time):
            // The policies are on disk first, because a promotion must know every witness.
            try directory.flush()
            if directory.record.isAttached, !greeting.pauses { member.outbox.append(.grant(time)) }
        case .report(let report): try receive(report, from: member)
        case .begin(let stream, let position, let outline):
            guard let source = streams[stream] else { return }
            try logs.begin(source.group, origin: source.origin, at: position, of: outline)
            (rounds, source.wantsSnapshot, tickAt) = ([], false, 0)
        case .metadata(let stream, let bytes):
            if let source = streams[stream], !logs.adopt(bytes, of: source.group) { end(source) }
        case .record(let stream, let start, let end, let bytes):
            guard let source = streams[stream] else { return }
            member.deliveredIn = lastRound
            guard logs.append(LogRecord(start: start, end: end, bytes: bytes), to: source.group) else {
                throw otherHistory(of: source.group)
            }
        case .layer(let stream, let position, let isFirst):
            let files = isFirst ? [] : member.snapshot?.files
            member.snapshot = nil
            guard streams[stream] != nil, let files else { return }
            try files.last?.finish()
            member.snapshot = (
                stream,
                files + [try directory.store.makeSnapshot(at: position, over: files.last?.snapshot.layers ?? [])]
            )
        case .frame(let bytes): try member.snapshot?.files.last?.append(bytes)
        case .snapshotEnd:
            guard let (stream, files) = member.snapshot.take(), let source = streams[stream] else { return }
            try files.last?.finish()
            try logs.add(files, to: source.group)
            source.wantsSnapshot = false
        case .diverged(let stream): if let source = streams[stream] { throw otherHistory(of: source.group) }
        case .dropped(let stream):
            guard let source = streams[stream] else { return }
            avoided[source.group] = (member.name, now() + 2 * Pace.tick)
            end(source)
        case .superseded(let hosts):
            member.lastHosts = hosts
            member.link.close()
        }
    }

    private func receive(_ report: Report, from member: Member) throws {
        member.report = report
        member.standings.merge(report.changed) { $1 }
        for group in report.removed { member.standings[group] = nil }
        guard report.isCurrent else { return }
        if let round = round(report.round) {
            member.shortestRoundTrip = min(member.shortestRoundTrip, now() - round.time)
        }
        try checkHistories(of: member, report)
        hasNewReport = true
        if directory.record.isAttached { probe(after: member) }
    }

    /// Removes the deleted groups, and throws if the member has other histories than the mirror.
    private func checkHistories(of member: Member, _ report: Report) throws {
        for history in report.deleted ?? [] where deleted.insert(history).inserted {
            if let source = sources[history.group], source.origin == history.origin { end(source) }
            if logs.origin(of: history.group) == history.origin { try logs.remove(history.group) }
        }
        for case (let group, .held(let origin, _)) in report.changed
        where logs.origin(of: group) ?? origin != origin
            && !deleted.contains(DeletedHistory(group: group, origin: origin))
        {
            throw otherHistory(of: group)
        }
        let holdsAny = report.changed.keys.contains { logs.origin(of: $0) == nil && member.holding(of: $0) != nil }
        if holdsAny, let group = logs.groups.min(), directory.record.completeUntil != nil, meter.covered == nil,
            logs.groups.allSatisfy({ member.standings[$0] == nil })
        {
            throw otherHistory(of: group)
        }
    }

    private func otherHistory(of group: String) -> LockstepError {
        LockstepError(
            .incompatible,
            """
            "\(directory.store.disk.path)" has another history of "\(group)" than the cluster. The cluster was restored, has recovered \
            with a loss, or is another cluster of the same name. The mirror is kept, and can still be promoted. To follow the cluster \
            as it is now, begin a mirror in an empty directory.
            """)
    }

    // MARK: - Sources

    /// The groups that the cut must cover.
    private var expected: Set<String> {
        var groups: Set<String> = []
        for member in members.values where member.isCurrent {
            for (group, standing) in member.standings where standing != .dormant { groups.insert(group) }
        }
        return groups
    }

    private func chooseSources() {
        var ranked: [Member]?
        for group in expected {
            if let source = sources[group] {
                if source.member.holding(of: group) != nil { source.heldAt = now() }
                guard now() > source.heldAt + Self.sourcePatience else { continue }
            }
            // One member that serves all groups saves the cut a round trip.
            ranked =
                ranked
                ?? members.values.map { member in
                    (member, key: (sources.values.count { $0.member === member }, member.name))
                }.sorted { $0.key > $1.key }.map(\.0)
            let shunned = avoided[group].flatMap { now() < $0.until ? $0.member : nil }
            guard let member = ranked?.first(where: { $0.name != shunned && $0.holding(of: group) != nil }),
                let origin = member.holding(of: group)?.origin,
                !deleted.contains(DeletedHistory(group: group, origin: origin)),
                logs.origin(of: group) ?? origin == origin
            else { continue }
            sources[group].map(end)
            lastStream += 1
            let source = Source(lastStream, of: group, origin: origin, from: member)
            (sources[group], streams[lastStream], avoided[group]) = (source, source, nil)
            member.outbox.append(.follow(lastStream, group: group, logs.history(of: group)?.outline))
        }
    }

    private func end(_ source: Source) {
        (sources[source.group], streams[source.stream]) = (nil, nil)
        if source.member.snapshot?.stream == source.stream { source.member.snapshot = nil }
        source.member.outbox.append(.unfollow(source.stream))
    }

    // MARK: - The cut

    private func round(_ number: UInt64) -> Round? {
        rounds.first.flatMap { number >= $0.number && number <= lastRound ? rounds[Int(number - $0.number)] : nil }
    }

    /// Gives the cut a probe, if the sources of all groups have answered a poll that has had no probe.
    private func probe(after member: Member) {
        var (ends, oldest, isOnlySource) = ([String: UInt64](), member, true)
        for group in expected {
            guard let source = sources[group], let holding = source.member.holding(of: group),
                holding.origin == logs.origin(of: group)
            else { return }
            ends[group] = holding.end
            isOnlySource = isOnlySource && source.member === member
            if source.member.report?.round ?? 0 < oldest.report?.round ?? 0 { oldest = source.member }
        }
        guard let report = oldest.report, report.round > probedRound, let round = round(report.round) else { return }
        probedRound = report.round
        // A member's entries before a report were committed before that report's survey.
        let isOrdered = isOnlySource && members.values.allSatisfy { $0 === member || $0.deliveredIn < round.number }
        logs.finder.add(CutFinder.Probe(base: isOrdered ? logs.finder.received : round.base, ends: ends))
        meter.add(
            LagMeter.Reading(
                ends: ends, round: round.number, time: round.time + oldest.shortestRoundTrip / 2,
                primaryTime: report.time,
                bytesReceived: logs.bytesReceived, hosts: Set(report.hosts)))
    }

    var lag: Lag {
        let covered = meter.covered
        let backlog = members.values.reduce(0) { $0 + ($1.report?.backlogBytes ?? 0) }
        var lag = Lag(
            nanoseconds: covered.map { now() - $0.time },
            bytes: backlog + logs.bytesReceived - (covered?.bytesReceived ?? 0))
        if lag.nanoseconds ?? .max > 10 * Pace.tick { lag.obstacle = obstacle }
        return lag
    }

    /// The reason why the cut does not move; nil if the mirror only waits for entries.
    var obstacle: String? {
        guard !members.isEmpty || !hosts.isEmpty else { return flaw ?? "No member of the cluster can be reached." }
        if let name = unconnected.first,
            !directory.record.isAttached || greeting.pauses || !members.values.contains(where: \.isWelcome)
        {
            return flaw ?? """
                The member "\(name)" does not answer the mirror. It cannot be reached, or lacks the setting LOCKSTEP_MIRROR: give all \
                nodes `witness:HOST:PORT`, `stop-with-mirror` or `no-fence`.
                """
        }
        guard members.values.contains(where: \.isCurrent) else {
            return "No member that can be reached has a majority."
        }
        for group in expected.sorted() {
            guard sources[group]?.member.holding(of: group) != nil else {
                return "No member that can be reached runs \"\(group)\". `lockstep status` says why."
            }
            if logs.origin(of: group) == nil || !logs.finder.allowsCuts(of: group) {
                return "The mirror loads a snapshot of \"\(group)\"."
            }
        }
        return nil
    }

    // MARK: - A planned promotion

    /// The members of the primary cluster if all are paused and the cut has all their entries; otherwise nil.
    var drainedHosts: Set<UInt64>? {
        guard greeting.pauses, let reading = meter.covered, reading.round >= greetedRound,
            reading.hosts.allSatisfy({ members[$0]?.isWelcome == true })
        else { return nil }
        return reading.hosts
    }

    /// Tells the paused members to end for good. Returns true if all of them have done so, and no other node has joined them.
    func supersede(_ hosts: Set<UInt64>, by deadline: Int64) throws -> Bool {
        isSuperseding = true
        for host in hosts { members[host]?.outbox.append(.supersede) }
        repeat {
            try turn()
        } while now() < deadline && hosts.contains { members[$0].map { $0.lastHosts == nil } == true }
        return hosts.allSatisfy { members[$0]?.lastHosts.map(hosts.isSuperset) == true }
    }
}
