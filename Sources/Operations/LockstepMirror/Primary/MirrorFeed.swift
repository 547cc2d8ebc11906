import CLockstep
import Lockstep
import LockstepLog
import Logging
import Synchronization

/// The loop with which a member of the primary cluster serves its mirror: the counterpart of the mirror's ``Follower``.
///
/// The feed accepts the mirror, answers its polls with reports, sends it the logs, and asks it for leases.
final class MirrorFeed {
    private typealias MirrorLink = Link<MirrorMessage, MemberMessage>

    /// The state that other threads read or write.
    final class Shared: Sendable {
        let contact = Mutex(MirrorContact())
        /// The outcome of the survey that the pollers have finished, until the feed takes it.
        fileprivate let surveyOutcome = Mutex<SurveyOutcome?>(nil)
    }

    /// The outcome of a **survey**, in which the node's pollers read the ends of their logs.
    fileprivate enum SurveyOutcome {
        case current(LogSurvey)
        /// The node may have been left out of its cluster, and so knows nothing for sure.
        case outdated
    }

    /// The connection with a mirror that this member has accepted.
    private final class Connection {
        let link: MirrorLink
        let greeting: Greeting
        let shipper: LogShipper
        var leaseLink: MirrorLink?
        var nextLeaseRequestAt: Int64 = 0
        /// The number of the latest poll for which no survey has begun.
        var unansweredRound: UInt64?
        /// The state that the reports so far have told the mirror. The next report has only the changes.
        var reportedGroups: [String: LogStatus] = [:]
        var reportedDeletions: Set<DeletedHistory> = []
        var reportedDenials: Denials?

        init(_ link: MirrorLink, _ greeting: Greeting, _ node: any PrimaryNode) {
            self.link = link
            self.greeting = greeting
            shipper = LogShipper(node)
        }

        var links: [MirrorLink] { [link, leaseLink].compactMap(\.self) }
    }

    let channels: any Transport
    let shared = Shared()
    private let node: any PrimaryNode
    private let keeper: FenceKeeper
    /// The links whose greeting has not been accepted, by channel.
    private var unacceptedLinks: [UInt64: MirrorLink] = [:]
    private var mirror: Connection?
    /// The report for which a survey is under way, and the connection on which the report will be sent.
    private var unfinishedReport: (report: Report, connection: Connection)?
    private var nextTickAt: Int64 = 0
    private var hasMoreToSend = false

    init(_ node: any PrimaryNode, _ keeper: FenceKeeper, _ channels: any Transport) {
        self.node = node
        self.keeper = keeper
        self.channels = channels
        // A restart must not hide that the mirror has been away.
        let lag = keeper.record.mirroredUntil.map { max(0, lockstep_realtime_ns() - $0) }
        shared.contact.withLock { $0.lag.nanoseconds = lag }
    }

    // MARK: - One turn

    /// Waits for messages for one tick at most, handles them, and sends the mirror one batch.
    func turn() throws {
        for (channel, event) in channels.takeEvents(waitingUntil: hasMoreToSend ? 0 : nextTickAt) {
            switch event {
            case .opened: break
            case .message(let piece, _): try receive(piece, on: channel)
            case .closed: try handleClosing(of: channel)
            }
        }
        if now() >= nextTickAt { try tick() }
        sendReportIfSurveyed()
        beginSurveyIfPolled()
        sendNextBatch()
    }

    private func handleClosing(of channel: UInt64) throws {
        unacceptedLinks[channel] = nil
        guard let mirror else { return }
        if channel == mirror.leaseLink?.channel { mirror.leaseLink = nil }
        guard channel == mirror.link.channel else { return }

        mirror.leaseLink?.close()
        self.mirror = nil
        shared.contact.withLock { $0.isConnected = false }
        try recordLag()
        node.logger.warning("the connection with the mirror has ended")
    }

    private func tick() throws {
        nextTickAt = now() + Timing.tick
        keeper.updateFence(at: now())
        if lagNanoseconds > Timing.leaseTerm { try recordLag() }

        let acceptedLinks = mirror?.links ?? []
        for link in Array(unacceptedLinks.values) + acceptedLinks where link.isSilent {
            link.close()
        }
        requestLeaseIfDue()
    }

    private func requestLeaseIfDue() {
        guard let mirror, let link = mirror.leaseLink, now() >= mirror.nextLeaseRequestAt else { return }
        mirror.nextLeaseRequestAt = now() + Timing.leaseRenewal
        link.send([.askLease(now())])
    }

    private func sendNextBatch() {
        hasMoreToSend = false
        guard let mirror else { return }
        mirror.link.flush()
        guard mirror.link.hasRoom else { return }
        let batch = mirror.shipper.nextBatch()
        mirror.link.send(batch)
        hasMoreToSend = !batch.isEmpty && mirror.link.hasRoom
    }

    private var lagNanoseconds: Int64 { shared.contact.withLock { $0.lagNanoseconds(at: now()) } }

    /// Writes down up to which time the mirror has all updates, unless an earlier time is on record.
    private func recordLag() throws {
        let lag = lagNanoseconds
        try keeper.changeRecord(at: now()) { record in
            guard record.mirror != nil, record.mirroredUntil == nil else { return }
            record.mirroredUntil = lockstep_realtime_ns() - lag
        }
    }

    // MARK: - Accepting a mirror

    private func receive(_ piece: [UInt8], on channel: UInt64) throws {
        if let mirror, let link = mirror.links.first(where: { $0.channel == channel }) {
            for message in link.receive(piece) {
                try receive(message, from: mirror)
            }
            return
        }
        let link = unacceptedLinks[channel] ?? Link(channel, of: channels)
        unacceptedLinks[channel] = link
        switch link.receive(piece).first {
        case .hello(let greeting): try accept(link, greeting)
        case .helloForLeases(let greeting): acceptForLeases(link, greeting)
        default: break
        }
    }

    private func accept(_ link: MirrorLink, _ greeting: Greeting) throws {
        let record = keeper.record
        if let refusal = refusal(of: greeting, record) {
            link.send([refusal])
            return
        }
        // A node without a mirror is bound only by its first grant. The other members may still refuse this mirror, or the
        // mirror may have another history.
        let isBound = record.mirror != nil
        if isBound {
            try bind(to: greeting) { $0.isPaused = false }
            try keeper.prepareToAnnouncePolicy(at: now())
        }
        for former in mirror?.links ?? [] {
            former.close()
        }
        unacceptedLinks[link.channel] = nil
        mirror = Connection(link, greeting, node)
        link.send([.welcome(node.policy, promotions: record.promotions, isBound: isBound)])
        shared.contact.withLock { $0.isConnected = true }
        node.logger.notice("the mirror has connected", metadata: ["mirror": "\(greeting.mirror)"])
    }

    /// Returns the message that turns a mirror away; nil if this node may serve the mirror.
    private func refusal(of greeting: Greeting, _ record: NodeRecord) -> MemberMessage? {
        guard let known = record.mirror else { return nil }
        let name = node.configuration.name
        if known == greeting.mirror {
            if greeting.session >= record.session { return nil }
            return .refusal(
                "The node \"\(name)\" has served a later copy of this mirror. Use that copy, or begin a new mirror.",
                isReplaced: false)
        }
        if greeting.replaced.contains(known) { return nil }
        let isReplaced = record.replaced.contains(greeting.mirror)
        let advice =
            isReplaced
            ? "That mirror has replaced this one. Remove this directory."
            : "A cluster has one mirror. If that mirror is lost, and will never run or be promoted, add `--replace \(known)`."
        return .refusal("The node \"\(name)\" has the mirror \(known). \(advice)", isReplaced: isReplaced)
    }

    /// Accepts a lease link, if it is from the same process as the accepted main link.
    private func acceptForLeases(_ link: MirrorLink, _ greeting: Greeting) {
        guard let mirror, greeting.mirror == mirror.greeting.mirror, greeting.session == mirror.greeting.session else {
            link.close()
            return
        }
        mirror.leaseLink?.close()
        mirror.leaseLink = link
        unacceptedLinks[link.channel] = nil
        // The first request for a lease leaves in this turn.
        mirror.nextLeaseRequestAt = 0
        nextTickAt = 0
    }

    /// Records on disk that this node accepts no other mirror, together with a further change of the record.
    private func bind(to greeting: Greeting, and change: (inout NodeRecord) -> Void) throws {
        try keeper.changeRecord(at: now()) { record in
            // A new mirror knows nothing of the fence that the former mirror knew.
            if record.mirror != greeting.mirror { record.policy = nil }
            record.mirror = greeting.mirror
            record.session = greeting.session
            record.replaced.formUnion(greeting.replaced)
            record.promotions = max(record.promotions, greeting.promotions)
            change(&record)
        }
    }

    // MARK: - The messages of an accepted mirror

    private func receive(_ message: MirrorMessage, from mirror: Connection) throws {
        switch message {
        case .hello, .helloForLeases:
            mirror.link.close()
        case .poll(let round, let lag, let bytesReceived):
            mirror.unansweredRound = round
            try note(lag, of: mirror, bytesInFlight: mirror.link.bytesSent - max(0, bytesReceived))
        case .follow(let stream, let group, let outline):
            mirror.shipper.follow(group, after: outline, as: stream)
        case .unfollow(let stream):
            mirror.shipper.remove(stream)
        case .wantSnapshot(let stream, let index, let progress):
            mirror.shipper.wantSnapshot(of: stream, from: index, resuming: progress)
        case .grant(let askedAt):
            // A grant shows that the mirror has this node's policy on disk.
            try bind(to: mirror.greeting) { $0.policy = node.policy }
            keeper.noteGrant(from: .mirror, askedAt: askedAt, at: now())
        case .pause(let isPaused):
            try bind(to: mirror.greeting) { $0.isPaused = isPaused }
            mirror.link.send([.paused(isPaused)])
        case .supersede(let view):
            try endForGood(ifIn: view, answering: mirror)
        }
    }

    /// Keeps the lag that the mirror has measured, for the node's status.
    private func note(_ reportedLag: Lag, of mirror: Connection, bytesInFlight: Int) throws {
        var lag = reportedLag
        // On a slow link the mirror does not know the backlog, because the report of it waits behind that backlog.
        if lag.exceeds(Timing.ordinaryLagMax) {
            lag.bytes = max(lag.bytes, mirror.shipper.backlogBytes + bytesInFlight)
        }
        if lag.isBelow(Timing.leaseTerm) { try keeper.changeRecord(at: now()) { $0.mirroredUntil = nil } }
        let bytesWritten = node.bytesWritten
        shared.contact.withLock { $0.note(lag, bytesWritten: bytesWritten, at: now()) }
    }

    private func endForGood(ifIn view: UInt64, answering mirror: Connection) throws {
        guard view == node.view.number else {
            mirror.link.send([.superseded(false)])
            return
        }
        try keeper.supersede(at: now())
        // The answer runs on the thread that writes the log, while this thread waits.
        nonisolated(unsafe) let answer = { self.confirmSuperseded(in: view, to: mirror) }
        try node.endAsSuperseded { answer() }
    }

    private func confirmSuperseded(in view: UInt64, to mirror: Connection) {
        // A node that has joined meanwhile may have answered calls.
        mirror.link.send([.superseded(view == node.view.number)])

        // A node that ended at once would change the view of the other members. So it waits until the mirror has all
        // answers, and closes the connection.
        let deadline = now() + Timing.silenceMax
        while now() < deadline {
            for (channel, event) in channels.takeEvents(waitingUntil: deadline) {
                if channel == mirror.link.channel, case .closed = event { return }
            }
            mirror.link.flush()
        }
    }

    // MARK: - Reports

    private func beginSurveyIfPolled() {
        guard unfinishedReport == nil, let mirror, let round = mirror.unansweredRound.take() else { return }
        let view = node.view
        let hosts = view.members.filter { $0.role != .witness }.map(\.incarnation)
        let report = Report(
            round: round, time: lockstep_realtime_ns(), view: view.number, hosts: hosts,
            isBound: keeper.record.mirror == mirror.greeting.mirror)
        unfinishedReport = (report, mirror)
        node.survey { [shared, wake = channels.wake] survey in
            let outcome = survey.map(SurveyOutcome.current) ?? .outdated
            shared.surveyOutcome.withLock { $0 = outcome }
            wake.wake()
        }
    }

    /// Sends the report of a finished survey.
    ///
    /// The entries that the survey has found to be committed are sent after the report. So all entries before a report
    /// were committed before its survey, and the follower relies on that.
    private func sendReportIfSurveyed() {
        guard let outcome = shared.surveyOutcome.withLock({ $0.take() }), let unfinished = unfinishedReport.take()
        else {
            return
        }
        var report = unfinished.report
        if case .current(let survey) = outcome { complete(&report, with: survey, for: unfinished.connection) }
        unfinished.connection.link.send([.report(report)])
    }

    private func complete(_ report: inout Report, with survey: LogSurvey, for mirror: Connection) {
        let groups = logStatuses(in: survey)
        report.changed = groups.filter { mirror.reportedGroups[$0.key] != $0.value }
        report.removed = mirror.reportedGroups.keys.filter { groups[$0] == nil }
        mirror.reportedGroups = groups
        if survey.deleted != mirror.reportedDeletions { report.deleted = Array(survey.deleted) }
        mirror.reportedDeletions = survey.deleted
        let denials = node.manifest.denials
        if denials != mirror.reportedDenials { report.revocations = denials?.revocations }
        mirror.reportedDenials = denials

        mirror.shipper.note(survey.held)
        report.isCurrent = true
        report.backlogBytes = mirror.shipper.backlogBytes
    }

    /// Returns the status of each group. A group on this node's disk is dormant unless the survey says otherwise.
    private func logStatuses(in survey: LogSurvey) -> [String: LogStatus] {
        var groups = node.manifest.groups.filter { !survey.expected.contains($0.key) }.mapValues { history in
            LogStatus.dormant(origin: history.stored.vote.origin, version: history.end.version)
        }
        for group in survey.expected {
            groups[group] = .expected
        }
        for (group, log) in survey.held {
            groups[group] = .held(origin: log.origin, end: log.end.index)
        }
        return groups
    }
}
