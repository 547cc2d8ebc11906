import Lockstep
import LockstepLog
import Logging

/// The loop with which a node asks its witness for a lease, again and again.
final class WitnessCaller {
    private typealias WitnessLink = Link<WitnessAnswer, WitnessRequest>

    private enum Connection {
        case closed
        case opening(WitnessLink)
        case open(WitnessLink)

        var link: WitnessLink? {
            switch self {
            case .closed: nil
            case .opening(let link), .open(let link): link
            }
        }
    }

    let channels: any Transport
    private let address: NodeAddress
    private let node: any PrimaryNode
    private let keeper: FenceKeeper
    private var connection = Connection.closed
    private var nextRequestAt: Int64 = 0
    /// The reason for a missing lease that was logged last, so that it is not logged at every attempt.
    private var loggedErrorText: String?

    init(at address: NodeAddress, for node: any PrimaryNode, _ keeper: FenceKeeper, _ channels: any Transport) {
        self.channels = channels
        self.address = address
        self.node = node
        self.keeper = keeper
    }

    /// Waits for answers until the next request is due, and then sends that request.
    func turn() throws {
        for (channel, event) in channels.takeEvents(waitingUntil: nextRequestAt) {
            guard let link = connection.link, link.channel == channel else { continue }
            try handle(event, on: link)
        }
        guard now() >= nextRequestAt else { return }
        nextRequestAt = now() + Timing.leaseRenewal
        requestLease()
    }

    private func handle(_ event: Channels.Event, on link: WitnessLink) throws {
        switch event {
        case .opened:
            connection = .open(link)
            nextRequestAt = 0
        case .message(let piece, _):
            for answer in link.receive(piece) {
                try receive(answer, on: link)
            }
        case .closed(let errorText):
            connection = .closed
            logMissingLease(errorText ?? "It cannot be reached.")
        }
    }

    /// Asks for a lease if the connection is open, and otherwise works on opening the connection.
    private func requestLease() {
        if let link = connection.link, link.isSilent { link.close() }
        switch connection {
        case .closed:
            guard let channel = channels.open(to: .ofWitness(at: address)) else { return }
            connection = .opening(Link(channel, of: channels))
        case .opening:
            break
        case .open(let link):
            let record = keeper.record
            link.send([.lease(now(), promotions: record.promotions, replaced: record.replaced)])
        }
    }

    private func receive(_ answer: WitnessAnswer, on link: WitnessLink) throws {
        switch answer {
        case .grant(let askedAt):
            keeper.noteGrant(from: .witness, askedAt: askedAt, at: now())
            loggedErrorText = nil
        case .superseded(let leastPromotions):
            try handleSuperseded(leastPromotions: leastPromotions)
        case .refusal(let reason):
            logMissingLease(reason)
        case .revoked:
            link.close()  // Only a mirror gets this answer.
        }
    }

    /// Ends the node if it belongs to the cluster that a promotion has replaced.
    ///
    /// The node may instead have joined the promoted cluster with an empty directory. Such a node learns the number of
    /// promotions from the first vote of one of its groups.
    private func handleSuperseded(leastPromotions: Int) throws {
        let votes = node.manifest.groups.values.map(\.stored.vote).filter { $0.origin != 0 }
        guard let promotions = votes.map({ $0.promotions ?? 0 }).max() else {
            nextRequestAt = min(nextRequestAt, now() + Timing.tick)
            return
        }
        if promotions >= leastPromotions {
            try keeper.changeRecord(at: now()) { $0.promotions = max($0.promotions, promotions) }
            nextRequestAt = 0
            return
        }
        node.logger.critical(
            "the witness serves only a cluster with more promotions; to restore an older backup on purpose, use `lockstep restore --promotions`",
            metadata: ["promotions": "\(leastPromotions)"])
        try keeper.supersede(at: now())
        node.endAsSuperseded()
    }

    private func logMissingLease(_ reason: String) {
        guard reason != loggedErrorText else { return }
        loggedErrorText = reason
        node.logger.warning("the witness grants no lease", metadata: ["witness": "\(address)", "reason": "\(reason)"])
    }
}
