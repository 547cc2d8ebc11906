import LockstepFabric
import LockstepProtocol
import Logging

/// A node's attempt to join a running cluster. The node follows the views of the members, which admit it as soon as all
/// of them know it.
struct Candidacy {
    let inbox: MeshInbox
    let rendezvous: Rendezvous
    /// The members of the cluster when this node found it.
    let members: [MeshNode]
    let deadline: JoinDeadline

    private var mesh: Mesh { rendezvous.mesh }

    /// The interval between checks of the members' messages.
    private static let pause = Duration.milliseconds(2)
    private static let looksPerQuestion = 25
    /// The time after which a node names the members that it does not reach. A dead member is out of the view by then.
    private static let reachTime = Duration.seconds(3)

    private typealias TryAgain = Rendezvous.TryAgain

    /// Waits until the members no longer keep this node out.
    ///
    /// - Parameter report: Called when the reason for the wait changes, and with nil at its end.
    func pass(_ probation: Probation, after former: UInt64?, logger: Logger, report: (String?) -> Void) async throws {
        // No update waits for a witness, which is often far away on purpose.
        guard mesh.own.traits.role.hosts else { return }
        var obstacle = Obstacle(logger: logger, firstWarningAt: .min)
        defer { obstacle.clear(report) }
        while true {
            let reached = reachMembers()
            let witnesses = Set(reached.filter { !$0.traits.role.hosts }.map(\.id))
            let standing = try await probation.standing(
                of: mesh.own.name, after: former, among: reached.map(\.id), witnesses: witnesses)
            switch standing {
            case .admitted:
                return
            case .keptOut(let reason):
                deadline.noteKeptOut()
                if reason != obstacle.reason { obstacle.note(reason, report) }
                obstacle.warnIfDue()
            case .unknown:
                break
            }
            try await rest(keptOut: obstacle.reason)
        }
    }

    /// Asks for the present view, and returns the members that are connected.
    private func reachMembers() -> [MeshNode] {
        // A malformed record has no address, so the join fails at its deadline.
        let nodes = inbox.told?.members.compactMap { try? $0.node } ?? members
        var reached: [MeshNode] = []
        for node in nodes {
            if inbox.memory(of: node.id) == nil { mesh.connect(to: node) } else { reached.append(node) }
        }
        ask(reached.map(\.id))
        return reached
    }

    /// Learns the view, and takes a place that none of its members has.
    func begin() async throws -> (me: MemberRecord, view: MembershipView) {
        var looks = 0
        while inbox.told == nil {
            if looks % Self.looksPerQuestion == 0 { ask(members.map(\.id)) }
            looks += 1
            try await rest()
        }
        guard let view = inbox.told else { throw TryAgain() }
        let taken = Set(view.members.map(\.peer.index))
        guard let place = (0..<Peer.countMax).filter({ !taken.contains($0) }).randomElement() else {
            throw LockstepError(
                .rendezvousFailed,
                """
                The cluster has \(Peer.countMax) nodes already, which is the limit. Remove a node, or connect as a \
                client.
                """
            )
        }
        return (MemberRecord(Peer(place), mesh.own), view)
    }

    /// Follows the views until this node is in one.
    ///
    /// - Parameter report: Called with the reason if this node does not reach some members, and with nil when that ends.
    func follow(_ view: MembershipView, as membership: Membership, logger: Logger, report: (String?) -> Void)
        async throws
    {
        var obstacle = Obstacle(logger: logger, firstWarningAt: Self.reachTime.deadline)
        defer { obstacle.clear(report) }
        var followed: Set<UInt64> = []
        var asked: Set<UInt64> = []
        var isReady = false
        var looks = 0
        while !membership.joined.isAnswered {
            let current = inbox.told.map { $0.number > view.number ? $0 : view } ?? view
            let asks = looks % Self.looksPerQuestion == 0
            for other in current.members where !followed.contains(other.incarnation) {
                guard let peerMemory = inbox.memory(of: other.incarnation) else {
                    asked.remove(other.incarnation)
                    // A malformed record has no address, so the join fails at its deadline.
                    if asks, let node = try? other.node { mesh.connect(to: node) }
                    continue
                }
                switch inbox.answer(of: other.incarnation) {
                case true? where other.name == mesh.own.name:
                    throw nameTaken(by: other)
                case true?:
                    membership.tell { $0.connect(other, peerMemory) }
                    followed.insert(other.incarnation)
                case false?:
                    throw TryAgain()
                case nil:
                    guard asked.insert(other.incarnation).inserted else { continue }
                    mesh.send(.follow(ClusterMessage.NodeRecord(membership.me)), to: other.incarnation)
                }
            }
            if !isReady, current.members.allSatisfy({ followed.contains($0.incarnation) }) {
                isReady = true
                membership.tell { $0.machine.noteReady() }
                obstacle.clear(report)
            }
            if !isReady, obstacle.isWarningDue {
                let unreached = current.members.filter { !followed.contains($0.incarnation) }
                obstacle.note(describe(unreached: unreached), report)
                obstacle.warnIfDue()
            }
            // Members that have joined meanwhile have to know this node too.
            if asks { ask(current.members.map(\.incarnation)) }
            looks += 1
            try await rest(keptOut: obstacle.reason)
        }
    }

    private func describe(unreached members: [MemberRecord]) -> String {
        let names = members.map { "\"\($0.name)\"" }.joined(separator: ", ")
        return """
            This node does not reach \(names), and must reach every member to join. Check the network, the firewall and the \
            MTU between these hosts.
            """
    }

    /// The error for a member that has answered under this node's name, and so lives. A former incarnation that has died answers
    /// nothing, and is soon out of the view: until then this node is not ready.
    private func nameTaken(by other: MemberRecord) -> LockstepError {
        // The details only improve the message.
        let node = try? other.node
        return LockstepError(
            .nameTaken,
            """
            Process \(node?.process ?? 0)\(node?.address.map { " at \($0)" } ?? "") is a member of the cluster as \
            "\(mesh.own.name)": end it or give this node another name.
            """)
    }

    private func rest(keptOut reason: String? = nil) async throws {
        guard now() < deadline.time else {
            if let reason {
                throw LockstepError(
                    .joinTimedOut, "The cluster did not admit this node within `joinTimeout`. \(reason)")
            }
            throw LockstepError(
                .joinTimedOut,
                """
                The cluster is running, but did not admit this node before the deadline. Check with `lockstep status` \
                that its members have a majority.
                """
            )
        }
        if inbox.isAlone || rendezvous.seeds?.news.isAbandoned == true { throw TryAgain() }
        try await sleep(for: Self.pause)
    }

    private func ask(_ nodes: [UInt64]) {
        for node in nodes { mesh.send(.whichView, to: node) }
    }
}

extension Candidacy {
    /// The reason why the node cannot join yet. A lasting reason is logged again from time to time.
    private struct Obstacle {
        /// The time between two warnings.
        private static let warningInterval = Duration.seconds(15)

        /// The reason that was reported last; nil if there is none.
        private(set) var reason: String?
        private let logger: Logger
        private var nextWarning: Int64

        init(logger: Logger, firstWarningAt time: Int64) {
            self.logger = logger
            nextWarning = time
        }

        var isWarningDue: Bool { now() >= nextWarning }

        /// Keeps a reason, and reports it.
        mutating func note(_ reason: String, _ report: (String?) -> Void) {
            self.reason = reason
            report(reason)
        }

        mutating func warnIfDue() {
            guard let reason, isWarningDue else { return }
            nextWarning = Self.warningInterval.deadline
            logger.warning("the members keep this node out", metadata: ["reason": "\(reason)"])
        }

        /// Reports the end of the obstacle, if a reason was reported.
        mutating func clear(_ report: (String?) -> Void) {
            if reason.take() != nil { report(nil) }
        }
    }
}
