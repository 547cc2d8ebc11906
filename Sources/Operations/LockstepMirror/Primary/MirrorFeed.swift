import CLockstep
import Lockstep
import LockstepLog
import Logging
import Synchronization

/// The loop with which a member accepts its mirror, reports to it, and sends it the logs.
final class MirrorFeed {
    /// The state that other threads read or write.
    final class Shared: Sendable {
        struct Contact {
            var isConnected = false
            /// The last lag that the mirror has reported, with the time and the size of the node's log at that moment.
            var lag = Lag()
            var time = now()
            var bytesWritten = 0

            var lagNanoseconds: Int64 { (lag.nanoseconds ?? 0) + now() - time }
        }

        let contact = Mutex(Contact())
        /// The survey that the pollers have finished.
        fileprivate let survey = Mutex<MirroredNode.Survey??>(nil)
    }

    private final class Connection {
        let link: Link<MirrorMessage, MemberMessage>
        let greeting: Greeting
        let shipper: LogShipper
        var leaseLink: Link<MirrorMessage, MemberMessage>?
        /// The latest poll that has no survey yet.
        var round: UInt64?
        var standings: [String: Standing] = [:]
        var deleted: Set<DeletedHistory> = []
        var askAt: Int64 = 0

        init(_ link: Link<MirrorMessage, MemberMessage>, _ greeting: Greeting, _ node: any PrimaryNode) {
            self.link = link
            self.greeting = greeting
            shipper = LogShipper(node)
        }
    }

    let channels: any Transport
    let shared = Shared()
    private let node: any PrimaryNode
    private let keeper: FenceKeeper
    /// The connections that have not been welcomed.
    private var strangers: [UInt64: Link<MirrorMessage, MemberMessage>] = [:]
    private var mirror: Connection?
    /// The poll for which the pollers are reading the logs.
    private var surveying: (connection: Connection, report: Report)?
    private var tickAt: Int64 = 0
    private var hasMoreToSend = false

    init(_ node: any PrimaryNode, _ keeper: FenceKeeper, _ channels: any Transport) {
        self.node = node
        self.keeper = keeper
        self.channels = channels
        // A restart must not hide that the mirror has been away.
        let lag = keeper.record.mirroredUntil.map { max(0, lockstep_realtime_ns() - $0) }
        shared.contact.withLock { $0.lag.nanoseconds = lag }
    }

    func turn() throws {
        for (channel, event) in channels.takeEvents(waitingUntil: hasMoreToSend ? 0 : tickAt) {
            switch event {
            case .opened: break
            case .message(let piece, _): try receive(piece, on: channel)
            case .closed:
                strangers[channel] = nil
                if channel == mirror?.leaseLink?.channel { mirror?.leaseLink = nil }
                guard channel == mirror?.link.channel else { break }
                mirror.take()?.leaseLink?.close()
                shared.contact.withLock { $0.isConnected = false }
                try recordLag()
                node.logger.warning("the connection with the mirror has ended")
            }
        }
        if now() >= tickAt { try tick() }
        if let survey = shared.survey.withLock({ $0.take() }), let (connection, report) = surveying.take() {
            finish(report, with: survey, for: connection)
        }
        beginSurvey()
        mirror?.link.flush()
        let batch = mirror.flatMap { $0.link.hasRoom ? $0.shipper.nextBatch() : nil } ?? []
        mirror?.link.send(batch)
        hasMoreToSend = !batch.isEmpty && mirror?.link.hasRoom == true
    }

    /// Writes down how far the mirror is, unless an earlier time is on record.
    private func recordLag() throws {
        let lag = shared.contact.withLock { $0.lagNanoseconds }
        try keeper.change {
            if $0.mirror != nil { $0.mirroredUntil = $0.mirroredUntil ?? lockstep_realtime_ns() - lag }
        }
    }

    private func tick() throws {
        tickAt = now() + Pace.tick
        keeper.refresh()
        if shared.contact.withLock({ $0.lagNanoseconds }) > Pace.leaseTerm { try recordLag() }
        for link in Array(strangers.values) + [mirror?.link, mirror?.leaseLink].compactMap(\.self) where link.isSilent {
            link.close()
        }
        guard let mirror, let link = mirror.leaseLink, now() >= mirror.askAt else { return }
        mirror.askAt = now() + Pace.renewal
        link.send([.askLease(now())])
    }

    // MARK: - Receiving

    private func receive(_ piece: [UInt8], on channel: UInt64) throws {
        if let mirror, let link = [mirror.link, mirror.leaseLink].first(where: { $0?.channel == channel }) ?? nil {
            for message in link.receive(piece) { try receive(message, from: mirror) }
            return
        }
        let link = strangers[channel] ?? Link(channel, of: channels)
        strangers[channel] = link
        switch link.receive(piece).first {
        case .hello(let greeting): try admit(link, greeting)
        case .helloForLeases(let greeting):
            guard let mirror, greeting.mirror == mirror.greeting.mirror, greeting.session == mirror.greeting.session
            else { return link.close() }
            exchange(&mirror.leaseLink, with: link)?.close()
            strangers[channel] = nil
            mirror.askAt = 0
            tickAt = 0
        default: break
        }
    }

    private func admit(_ link: Link<MirrorMessage, MemberMessage>, _ greeting: Greeting) throws {
        let record = keeper.record
        let name = node.configuration.name
        if let known = record.mirror, known != greeting.mirror, !greeting.replaced.contains(known) {
            let isReplaced = record.replaced.contains(greeting.mirror)
            let advice =
                isReplaced
                ? "That mirror has replaced this one. Remove this directory."
                : "A cluster has one mirror. If that mirror is lost, and will never run or be promoted, add `--replace \(known)`."
            return link.send([
                .refusal("The node \"\(name)\" has the mirror \(known). \(advice)", isReplaced: isReplaced)
            ])
        }
        guard record.mirror != greeting.mirror || greeting.session >= record.session else {
            let sentence =
                "The node \"\(name)\" has served a later copy of this mirror. Use that copy, or begin a new mirror."
            return link.send([.refusal(sentence, isReplaced: false)])
        }
        // A node without a mirror records none yet, because the other members may refuse this one, or it may have another history.
        if record.mirror != nil {
            try bind(to: greeting, isPaused: false)
            try keeper.prepareToAnnounceFence()
        }
        for former in [mirror?.link, mirror?.leaseLink] { former?.close() }
        strangers[link.channel] = nil
        mirror = Connection(link, greeting, node)
        link.send([.welcome(node.policy, promotions: record.promotions, isBound: record.mirror != nil)])
        shared.contact.withLock { $0.isConnected = true }
        node.logger.notice("the mirror has connected", metadata: ["mirror": "\(greeting.mirror)"])
    }

    /// Records that this node has a mirror, and accepts no other.
    private func bind(to greeting: Greeting, isPaused: Bool? = nil, policy: MirrorPolicy? = nil) throws {
        try keeper.change { record in
            if record.mirror != greeting.mirror { record.policy = nil }
            record.mirror = greeting.mirror
            record.session = greeting.session
            (record.isPaused, record.policy) = (isPaused ?? record.isPaused, policy ?? record.policy)
            record.replaced.formUnion(greeting.replaced)
            record.promotions = max(record.promotions, greeting.promotions)
        }
    }

    private func receive(_ message: MirrorMessage, from mirror: Connection) throws {
        switch message {
        case .hello, .helloForLeases: mirror.link.close()
        case .poll(let round, var lag):
            mirror.round = round
            // On a slow link, the report of the backlog waits behind the backlog.
            if lag.nanoseconds ?? .max > 10 * Pace.tick { lag.bytes = max(lag.bytes, mirror.shipper.backlogBytes) }
            if lag.nanoseconds ?? .max < Pace.leaseTerm { try keeper.change { $0.mirroredUntil = nil } }
            shared.contact.withLock { [bytes = node.bytesWritten] contact in
                guard lag.nanoseconds != nil else {
                    return (contact.lag.bytes, contact.lag.obstacle) = (lag.bytes, lag.obstacle)
                }
                contact.bytesWritten = bytes
                contact.lag = lag
                contact.time = now()
            }
        case .follow(let stream, let group, let outline): mirror.shipper.follow(group, after: outline, as: stream)
        case .unfollow(let stream): mirror.shipper.remove(stream)
        case .wantSnapshot(let stream, let index, let progress):
            mirror.shipper.wantSnapshot(of: stream, from: index, resuming: progress)
        case .grant(let time):
            try bind(to: mirror.greeting, policy: node.policy)
            keeper.noteGrant(askedAt: time, byWitness: false)
        case .pause(let isPaused):
            try bind(to: mirror.greeting, isPaused: isPaused)
            mirror.link.send([.paused(isPaused)])
        case .supersede(let view):
            guard view == node.view.number else { return mirror.link.send([.superseded(false)]) }
            try keeper.supersede()
            nonisolated(unsafe) let answer = { self.confirmSuperseded(in: view, to: mirror) }
            try node.endAsSuperseded { answer() }
        }
    }

    private func confirmSuperseded(in view: UInt64, to mirror: Connection) {
        // A node that has joined meanwhile may have answered calls.
        mirror.link.send([.superseded(view == node.view.number)])
        // The mirror closes the connection when it has all answers. A node that ended at once would change the view of the others.
        let deadline = now() + Pace.silenceMax
        while now() < deadline,
            !channels.takeEvents(waitingUntil: deadline).contains(where: {
                $0.channel == mirror.link.channel && $0.event.isClosing
            })
        {
            mirror.link.flush()
        }
    }

    // MARK: - Reports

    private func beginSurvey() {
        guard surveying == nil, let mirror, let round = mirror.round.take() else { return }
        let view = node.view
        let hosts = view.members.filter { $0.role != .witness }.map(\.incarnation)
        surveying = (mirror, Report(round: round, time: lockstep_realtime_ns(), view: view.number, hosts: hosts))
        node.survey { [shared, wake = channels.wake] survey in
            shared.survey.withLock { $0 = .some(survey) }
            wake.wake()
        }
    }

    /// Sends a report. The entries that it lets the shipper send come after it, so all entries before a report were committed before
    /// its survey.
    private func finish(_ report: Report, with survey: MirroredNode.Survey?, for mirror: Connection) {
        var report = report
        if let survey {
            var standings = node.manifest.groups.mapValues {
                Standing.dormant(origin: $0.stored.vote.origin, version: $0.end.version)
            }
            for group in survey.expected { standings[group] = .expected }
            for (group, log) in survey.held { standings[group] = .held(origin: log.origin, end: log.end) }
            let former = exchange(&mirror.standings, with: standings)
            report.changed = standings.filter { former[$0.key] != $0.value }
            report.removed = former.keys.filter { standings[$0] == nil }
            if exchange(&mirror.deleted, with: survey.deleted) != survey.deleted {
                report.deleted = Array(survey.deleted)
            }
            mirror.shipper.note(survey.held)
            report.isCurrent = true
            report.backlogBytes = mirror.shipper.backlogBytes
        }
        mirror.link.send([.report(report)])
    }
}

extension Channels.Event {
    fileprivate var isClosing: Bool { if case .closed = self { true } else { false } }
}
