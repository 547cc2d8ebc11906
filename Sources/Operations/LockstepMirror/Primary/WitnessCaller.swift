import Lockstep
import LockstepLog
import Logging

/// Asks a witness for a node's lease, again and again.
final class WitnessCaller {
    let channels: any Transport
    private let address: NodeAddress
    private let node: any PrimaryNode
    private let keeper: FenceKeeper
    private var link: Link<WitnessAnswer, WitnessRequest>?
    private var isOpen = false
    private var askAt: Int64 = 0
    private var lastProblem: String?

    init(at address: NodeAddress, for node: any PrimaryNode, _ keeper: FenceKeeper, _ channels: any Transport) {
        self.channels = channels
        self.address = address
        self.node = node
        self.keeper = keeper
    }

    func turn() throws {
        for (channel, event) in channels.takeEvents(waitingUntil: askAt) where channel == link?.channel {
            switch event {
            case .opened:
                isOpen = true
                askAt = 0
            case .message(let piece, _): for answer in link?.receive(piece) ?? [] { try receive(answer) }
            case .closed(let flaw):
                link = nil
                isOpen = false
                note(flaw ?? "It cannot be reached.")
            }
        }
        guard now() >= askAt else { return }
        askAt = now() + Pace.renewal
        if link?.isSilent == true { link?.close() }
        if link == nil { link = channels.open(to: .ofWitness(at: address)).map { Link($0, of: channels) } }
        guard isOpen else { return }
        let record = keeper.record
        link?.send([.lease(now(), promotions: record.promotions, replaced: record.replaced)])
    }

    private func receive(_ answer: WitnessAnswer) throws {
        switch answer {
        case .grant(let time):
            keeper.noteGrant(askedAt: time, byWitness: true)
            lastProblem = nil
        case .superseded(let least):
            // A node that has begun with an empty directory learns of the promotions with its first vote.
            let votes = node.manifest.groups.values.map(\.stored.vote).filter { $0.origin != 0 }
            guard let promotions = votes.map({ $0.promotions ?? 0 }).max() else {
                return askAt = min(askAt, now() + Pace.tick)
            }
            guard promotions < least else {
                try keeper.change { $0.promotions = max($0.promotions, promotions) }
                return askAt = 0
            }
            node.logger.critical(
                "the witness serves only a cluster with more promotions; to restore an older backup on purpose, use `lockstep log restore --promotions`",
                metadata: ["promotions": "\(least)"])
            try keeper.supersede()
            node.endAsSuperseded()
        case .refusal(let sentence): note(sentence)
        case .revoked: link?.close()
        }
    }

    private func note(_ problem: String) {
        guard exchange(&lastProblem, with: problem) != problem else { return }
        node.logger.warning("the witness grants no lease", metadata: ["witness": "\(address)", "reason": "\(problem)"])
    }
}
