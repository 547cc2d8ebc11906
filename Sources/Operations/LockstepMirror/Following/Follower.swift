import DequeModule
import Lockstep
import LockstepLog

/// The loop of a mirror. It polls the members of the primary cluster, follows each group on one of its holders, and grants leases.
final class Follower {
    private final class Member {
        let name: String
        let link: Link<MemberMessage, MirrorMessage>
        let address: ChannelAddress
        var leaseLink: Link<MemberMessage, MirrorMessage>?
        var isWelcome = false
        var isBound = false
        /// The pause that the member was asked for, and the first round after it has confirmed a pause.
        var isToPause = false
        var pausedRound: UInt64?
        var outbox: [MirrorMessage] = []
        /// The last poll that the member was sent, and its time.
        var poll = (round: UInt64(0), time: Int64.min)
        var report: Report?
        var standings: [String: Standing] = [:]
        /// The last round before which the member has delivered entries.
        var deliveredIn: UInt64 = 0
        var shortestRoundTrip = Int64.max
        /// The stream whose snapshot is arriving.
        var snapshot: Stream?
        /// The member's answer to the order to end for good.
        var hasEnded: Bool?

        init(_ name: String, at address: ChannelAddress, _ link: Link<MemberMessage, MirrorMessage>) {
            self.name = name
            self.address = address
            self.link = link
        }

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
            self.stream = stream
            self.group = group
            self.origin = origin
            self.member = member
        }
    }

    /// A poll of the members, with the entries that the mirror had before it.
    private typealias Round = (number: UInt64, time: Int64, base: [String: UInt64])

    private static let roundsMax = 512
    /// The time for which a group stays with a member that does not hold it, as during a view change.
    private static let sourcePatience: Int64 = 300_000_000
    private static let resumePatience: Int64 = 3_000_000_000

    let logs: MirroredLogs
    private(set) var meter = LagMeter()
    /// The last problem that has ended a connection, if a user must fix it.
    private(set) var flaw: String?
    private let channels: any Transport
    private let greeting: Greeting
    private let view: () -> [View.Member]
    /// The connections, by the incarnations of their members.
    private var members: [UInt64: Member] = [:]
    private var sources: [String: Source] = [:]
    private var streams: [Stream: Source] = [:]
    private var lastStream: Stream = 0
    /// The members that have dropped a group, and the times until which they are not asked for it again.
    private var avoided: [String: (member: String, until: Int64)] = [:]
    /// The members whose snapshots were cut off, and the times until which no other member is asked. Another member has other files.
    private var awaited: [String: (member: String, until: Int64)] = [:]
    private var deleted: Set<DeletedHistory> = []
    private var rounds: Deque<Round> = []
    private var (lastRound, probedRound): (UInt64, UInt64) = (0, 0)
    /// True once a member has shown a history that the mirror has.
    private var hasMatched = false
    private let scrubber: Scrubber?
    /// The damage that the mirror has found in its own files, and repairs.
    private(set) var damage: [LogError] = []
    /// True stops the primary cluster, for a planned promotion.
    var pauses = false
    private var (pollAt, tickAt, pruneAt): (Int64, Int64, Int64) = (0, 0, 0)
    private var hasNewReport = false
    private var isSuperseding = false

    private var directory: MirrorDirectory { logs.directory }

    /// - Parameters:
    ///   - view: Returns the members of the primary cluster, as far as they are known.
    ///   - scrubs: True reads the mirror's files from time to time.
    init(
        _ directory: MirrorDirectory, _ channels: any Transport, scrubs: Bool,
        view: @escaping () -> [View.Member]
    ) {
        let record = directory.record
        greeting = Greeting(
            mirror: record.id, replaced: record.replaced, session: record.session, promotions: record.promotions)
        logs = MirroredLogs(directory)
        scrubber = scrubs ? Scrubber() : nil
        self.channels = channels
        self.view = view
    }

    /// Waits for messages for a tenth of a second at most, and handles them.
    ///
    /// - Throws: An error of the disk, or the reason why this directory cannot be the mirror of the cluster.
    func turn() throws {
        for (channel, event) in channels.takeEvents(waitingUntil: min(members.isEmpty ? .max : pollAt, tickAt)) {
            if let member = members.values.first(where: { $0.leaseLink?.channel == channel }) {
                try serveLeases(of: member, event)
            }
            guard let (incarnation, member) = members.first(where: { $1.link.channel == channel }) else { continue }
            switch event {
            case .opened: member.link.send([.hello(greeting)])
            case .message(let piece, _):
                for message in member.link.receive(piece) { try receive(message, from: member) }
            case .closed(let flaw):
                self.flaw = flaw ?? self.flaw
                member.leaseLink?.close()
                if member.hasEnded == nil { members[incarnation] = nil }
                for source in streams.values where source.member === member {
                    if logs.progress(of: source.group) != nil { awaited[source.group] = (member.name, .max) }
                    end(source)
                }
            }
        }
        // Before the disk is written, so that a poll's round trip and the write overlap.
        if now() >= pollAt, !isSuperseding { poll() }
        flushLinks()
        try logs.commit()
        meter.note(logs.finder)
        if exchange(&hasNewReport, with: false), !isSuperseding { chooseSources() }
        if now() >= tickAt, !isSuperseding { try tick() }
        if isSuperseding {
            pollAt = now() + Pace.tick
            tickAt = now() + Pace.tick
        }
        flushLinks()
    }

    private func flushLinks() {
        for member in members.values {
            if member.isWelcome, exchange(&member.isToPause, with: pauses) != pauses {
                member.outbox.append(.pause(pauses))
            }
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
            members[host.incarnation] = channels.open(to: address).map {
                Member(host.name, at: address, Link($0, of: channels))
            }
        }
        for member in members.values where member.isWelcome {
            if member.leaseLink?.isSilent == true { member.leaseLink?.close() }
            member.leaseLink = member.leaseLink ?? channels.open(to: member.address).map { Link($0, of: channels) }
        }
        if !hosts.isEmpty, unconnected.isEmpty {
            directory.record.isAttached = true
            directory.record.addresses = hosts.compactMap(\.address)
            directory.record.policies = directory.record.policies.filter { name, _ in hosts.contains { $0.name == name }
            }
        }
        for source in sources.values where !source.wantsSnapshot {
            guard let index = logs.wantedSnapshot(of: source.group) else { continue }
            source.wantsSnapshot = true
            source.member.outbox.append(
                .wantSnapshot(source.stream, from: index, resuming: logs.progress(of: source.group)))
        }
        if directory.record.completeUntil == nil { noteCompleteness() }
        if now() >= pruneAt {
            pruneAt = now() + 10 * Pace.tick
            noteCompleteness()
            try tidy()
        }
        try directory.flush()
    }

    /// Frees old history, and fetches anew the groups that are damaged, or that grow behind a cut that cannot move.
    private func tidy() throws {
        try logs.prune()
        let damaged = scrubber?.tend(directory).filter { !logs.isStaged($0.key) } ?? [:]
        damage = Array(damaged.values)
        for group in Array(damaged.keys) + (isBlocked ? sources.keys.filter(logs.isStranded) : []) {
            logs.spoil(group)
            sources[group].map(end)
        }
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
        let lag = lag
        let serving = Set(sources.values.map { ObjectIdentifier($0.member) })
        for member in members.values where member.isWelcome && member.link.hasRoom {
            let isDue = serving.contains(ObjectIdentifier(member)) || now() >= member.poll.time + Pace.tick / 2
            guard isDue else { continue }
            member.poll = (lastRound, now())
            member.outbox.append(.poll(round: lastRound, lag))
        }
    }

    // MARK: - Receiving

    private func serveLeases(of member: Member, _ event: Channels.Event) throws {
        switch event {
        case .opened: member.leaseLink?.send([.helloForLeases(greeting)])
        case .closed: member.leaseLink = nil
        case .message(let piece, _):
            for case .askLease(let time) in member.leaseLink?.receive(piece) ?? [] {
                // A grant makes a member record this mirror for good, so the member must not be of another cluster of the same name.
                guard directory.record.isAttached, member.isBound || hasMatched || logs.groups.isEmpty, !pauses else {
                    continue
                }
                // The policies are on disk first, because a promotion must know every witness.
                try directory.flush()
                member.leaseLink?.send([.grant(time)])
            }
        }
    }

    private func receive(_ message: MemberMessage, from member: Member) throws {
        switch message {
        case .welcome(let policy, let promotions, let isBound):
            member.isWelcome = true
            member.isBound = isBound
            flaw = nil
            tickAt = 0
            directory.record.policies[member.name] = policy
            if isBound || logs.groups.isEmpty {
                directory.record.promotions = max(directory.record.promotions, promotions)
            }
        case .paused(let isPaused): member.pausedRound = isPaused ? lastRound + 1 : nil
        case .refusal(let sentence, let isReplaced):
            directory.record.isReplaced = isReplaced
            try directory.flush()
            throw LockstepError(.invalidConfiguration, sentence)
        case .askLease: break
        case .report(let report): try receive(report, from: member)
        case .begin(let stream, let position, let outline):
            guard let source = streams[stream] else { return }
            try logs.begin(source.group, origin: source.origin, at: position, of: outline)
            rounds = []
            source.wantsSnapshot = false
            tickAt = 0
        case .metadata(let stream, let bytes):
            if let source = streams[stream], !logs.adopt(bytes, of: source.group) { end(source) }
        case .record(let stream, let start, let end, let bytes):
            guard let source = streams[stream] else { return }
            member.deliveredIn = lastRound
            guard logs.append(LogRecord(start: start, end: end, bytes: bytes), to: source.group) else {
                throw otherHistory(of: source.group)
            }
        case .snapshot(let stream, let original, let isResumed):
            member.snapshot = stream
            if !isResumed, let source = streams[stream] { try logs.beginSnapshot(original, of: source.group) }
        case .frame(let bytes):
            if let source = member.snapshot.flatMap({ streams[$0] }) { try logs.append(frame: bytes, to: source.group) }
        case .layerEnd:
            if let source = member.snapshot.flatMap({ streams[$0] }), try logs.endLayer(of: source.group) {
                source.wantsSnapshot = false
            }
        case .diverged(let stream): if let source = streams[stream] { throw otherHistory(of: source.group) }
        case .dropped(let stream):
            guard let source = streams[stream] else { return }
            avoided[source.group] = (member.name, now() + 2 * Pace.tick)
            end(source)
        case .superseded(let hasEnded): member.hasEnded = hasEnded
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
            guard logs.origin(of: history.group) == history.origin else { continue }
            try logs.remove(history.group)
            probedRound = lastRound
            hasMatched = true
        }
        for case (let group, .held(let origin, _)) in report.changed
        where logs.origin(of: group) ?? origin != origin
            && !deleted.contains(DeletedHistory(group: group, origin: origin))
        {
            throw otherHistory(of: group)
        }
        guard !hasMatched, let known = logs.groups.min() else { return }
        let held = member.standings.keys.filter { member.holding(of: $0) != nil }
        hasMatched = held.contains { logs.origin(of: $0) != nil }
        if !held.isEmpty, logs.groups.allSatisfy({ member.standings[$0] == nil }) { throw otherHistory(of: known) }
    }

    private func otherHistory(of group: String) -> LockstepError {
        LockstepError(
            .incompatible,
            """
            "\(directory.store.disk.path)" has another history of "\(group)" than the cluster. The cluster was restored, has recovered \
            with a loss, or is another cluster of the same name. The mirror is kept, and can still be promoted. To follow the cluster \
            as it is now, begin a mirror in an empty directory, with `--replace \(greeting.mirror)`.
            """)
    }

    // MARK: - Sources

    /// The groups that the cut must cover.
    private var expected: Set<String> {
        var groups: Set<String> = []
        for member in members.values where member.isCurrent {
            for (group, standing) in member.standings where !standing.isDormant { groups.insert(group) }
        }
        return groups
    }

    /// True if the cut cannot move, because no member that can be reached holds some group.
    var isBlocked: Bool { expected.contains { sources[$0]?.member.holding(of: $0) == nil } }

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
            // The wait begins when the link is back.
            awaited[group] = awaited[group].flatMap {
                now() < $0.until ? ($0.member, min($0.until, now() + Self.resumePatience)) : nil
            }
            let candidates = ranked?.filter { $0.name != shunned && awaited[group]?.member ?? $0.name == $0.name }
            guard let member = candidates?.first(where: { $0.holding(of: group) != nil }),
                let origin = member.holding(of: group)?.origin,
                !deleted.contains(DeletedHistory(group: group, origin: origin)),
                logs.origin(of: group) ?? origin == origin
            else { continue }
            sources[group].map(end)
            lastStream += 1
            let source = Source(lastStream, of: group, origin: origin, from: member)
            sources[group] = source
            streams[lastStream] = source
            avoided[group] = nil
            awaited[group] = nil
            member.outbox.append(.follow(lastStream, group: group, logs.history(of: group)?.outline))
        }
    }

    private func end(_ source: Source) {
        sources[source.group] = nil
        streams[source.stream] = nil
        source.member.outbox.append(.unfollow(source.stream))
    }

    // MARK: - The cut

    private func round(_ number: UInt64) -> Round? {
        rounds.first.flatMap { number >= $0.number && number <= lastRound ? rounds[Int(number - $0.number)] : nil }
    }

    /// Gives the cut a probe, if the sources of all groups have answered a poll that has had no probe.
    private func probe(after member: Member) {
        var ends = [String: UInt64]()
        var oldest = member
        var isOnlySource = true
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
                bytesReceived: logs.bytesReceived, view: report.view, hosts: Set(report.hosts)))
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
            !directory.record.isAttached || pauses || !members.values.contains(where: \.isWelcome)
        {
            guard directory.record.policies[name] == nil else {
                return flaw ?? "The member \"\(name)\" does not answer the mirror."
            }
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
            if !logs.finder.allowsCuts(of: group) {
                return "The mirror loads the snapshots of \(expected.count { !logs.finder.allowsCuts(of: $0) }) groups."
            }
        }
        return nil
    }

    // MARK: - A planned promotion

    /// The reading that shows that all members are paused, and that the cut has all their entries; nil if there is none.
    var drained: LagMeter.Reading? {
        meter.covered.flatMap { reading in
            pauses && reading.hosts.allSatisfy { members[$0]?.pausedRound ?? .max <= reading.round } ? reading : nil
        }
    }

    /// Returns a group that no member runs, and of which a member has later updates than a cut. No member can send those updates.
    func dormantGroup(beyond cut: [String: GroupHistory]) -> String? {
        let running = expected
        for case (let group, .dormant(let origin, let version)) in members.values.flatMap(\.standings)
        where !running.contains(group) {
            // The cut may have a deleted group of the same name.
            let mirrored = cut[group].flatMap { $0.stored.vote.origin == origin ? $0.end.version : nil }
            if version > mirrored ?? 0 { return group }
        }
        return nil
    }

    /// True if a member has confirmed a pause, and not yet its end.
    var hasPausedMember: Bool { members.values.contains { $0.pausedRound != nil } }

    /// Tells the paused members to end for good. Returns true if all of them have done so in the view of a reading, so that no other node
    /// has answered a call. The members leave when this follower is released, which closes its connections.
    func supersede(after reading: LagMeter.Reading) throws -> Bool {
        let ending = reading.hosts.compactMap { members[$0] }
        let deadline = now() + Pace.silenceMax
        isSuperseding = true
        for member in ending { member.outbox.append(.supersede(view: reading.view)) }
        flushLinks()
        repeat { try turn() } while now() < deadline && ending.contains { $0.hasEnded == nil }
        return ending.allSatisfy { $0.hasEnded == true }
    }
}
