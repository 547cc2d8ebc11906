import Lockstep

/// A follower's connection with one member of the primary cluster, and what the follower knows about that member.
final class MemberConnection {
    enum Handshake: Equatable {
        /// The member has not answered the mirror's greeting.
        case pending
        /// The member serves this mirror. It is **bound** if its data directory names this mirror as its only mirror.
        case accepted(isBound: Bool)
    }

    /// The state that the member has last confirmed.
    enum Service: Equatable {
        case serving
        /// The member runs no updates. The poll with this number, and every later poll, finds the member paused.
        case paused(sinceRound: UInt64)
    }

    /// A member's answer to the request to end for good.
    enum SupersedeAnswer {
        case ended
        /// The member is in another view than the promotion has assumed, so a new member may have answered calls.
        case viewHasChanged
    }

    let name: String
    let incarnation: UInt64
    /// The link for all messages except those about leases.
    let link: Link<MemberMessage, MirrorMessage>
    /// A second link, on which no entries can delay a lease; nil while it is not open.
    var leaseLink: Link<MemberMessage, MirrorMessage>?
    private let address: ChannelAddress
    private var outbox: [MirrorMessage] = []

    var handshake = Handshake.pending
    var service = Service.serving
    /// Nil until the member has answered a request to end.
    var supersedeAnswer: SupersedeAnswer?
    private var wasAskedToPause = false

    private(set) var lastReport: Report?
    /// The status of each group on this member: the sum of all its reports.
    private(set) var groups: [String: LogStatus] = [:]
    var lastPolledAt = Int64.min
    /// The shortest time from a poll to its report. Half of it estimates when the member has read the ends of its logs.
    var shortestRoundTrip = Int64.max
    /// The number of the poll that was the latest when entries last arrived from this member.
    var lastRoundWithEntries: UInt64 = 0
    /// The stream to which the arriving frames of a snapshot belong.
    var snapshotStream: StreamID?

    /// Begins to connect to a member. Returns nil if no channel can be opened now.
    init?(to member: ClusterView.Member, through channels: any Transport) {
        var address = member.channelAddress
        address.isForMirror = true
        guard let channel = channels.open(to: address) else { return nil }
        name = member.name
        incarnation = member.incarnation
        link = Link(channel, of: channels)
        self.address = address
    }

    // MARK: - The member's state

    var hasAccepted: Bool { handshake != .pending }

    var isBoundToThisMirror: Bool { handshake == .accepted(isBound: true) }

    /// True if the member was sure to be in its cluster at its last report. Only then does the report count.
    var isCurrent: Bool { lastReport?.isCurrent == true }

    /// The number of the last poll that the member has answered; 0 before its first report.
    var lastAnsweredRound: UInt64 { lastReport?.round ?? 0 }

    /// Returns true if the member had confirmed its pause before the poll with a number was sent.
    func wasPaused(inRound round: UInt64) -> Bool {
        guard case .paused(let firstRound) = service else { return false }
        return firstRound <= round
    }

    /// Returns the origin and the end of a group's log; nil if the member does not hold the log.
    ///
    /// A member **holds** a log if the member has every entry of the group that has run on any member.
    func heldLog(of group: String) -> (origin: UInt64, end: UInt64)? {
        guard isCurrent, case .held(let origin, let end) = groups[group] else { return nil }
        return (origin, end)
    }

    func holds(_ group: String) -> Bool { heldLog(of: group) != nil }

    /// Takes over a report, which has only the changes since the member's previous report.
    func apply(_ report: Report) {
        lastReport = report
        groups.merge(report.changed) { _, changed in changed }
        for group in report.removed {
            groups[group] = nil
        }
    }

    // MARK: - Sending

    func enqueue(_ message: MirrorMessage) { outbox.append(message) }

    /// Asks the member to pause, or to serve again, unless that was the last request already.
    func requestPause(_ shouldPause: Bool) {
        guard hasAccepted, shouldPause != wasAskedToPause else { return }
        wasAskedToPause = shouldPause
        enqueue(.pause(shouldPause))
    }

    func sendQueuedMessages() {
        // The link may still have parts of earlier messages, for which the channel had no room.
        link.flush()
        link.send(outbox)
        outbox = []
    }

    /// Opens the lease link if there is none. A silent lease link is closed, and a later call opens another.
    func renewLeaseLink(through channels: any Transport) {
        if let leaseLink {
            if leaseLink.isSilent { leaseLink.close() }
        } else if let channel = channels.open(to: address) {
            leaseLink = Link(channel, of: channels)
        }
    }
}
