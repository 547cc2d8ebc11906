import Lockstep
import LockstepFabric
import LockstepProtocol

/// The ``Discovery`` of a simulated node. The simulation carries its calls, and is its clock and its mesh.
package struct SimulatedDiscovery {
    /// One node's introduction and stage, on their way to another node.
    package struct Call {
        fileprivate let hello: RendezvousHello
        fileprivate let presence: Presence
    }

    /// The result of a step.
    package enum Event {
        /// A first view of these incarnations has begun. `cluster` identifies the cluster.
        case founded(cluster: UInt64, members: [UInt64], voters: Voters)
        case found(cluster: UInt64)
        /// This incarnation has to end, for a reason, and the node searches again. A member leaves its view in this way.
        case ends(String, (_ view: UInt64) -> Exclusion)
    }

    private var discovery: Discovery

    /// Creates the discovery of a node that has just started. The first `seedCount` places are the seeds.
    package init(
        of member: SimulatedMember, seedCount: Int, expected: Int, recorded: Voters?, settings: MembershipSettings,
        period: Int64, rules: Rules, now: Int64
    ) {
        let hello = RendezvousHello(
            cluster: SimulatedMember.cluster, expected: expected,
            node: Self.node(member.me, hasRejoined: member.hasRejoined(member.me.incarnation)),
            votes: member.pollers.log?.votes ?? [],
            seeds: (0..<seedCount).map { SimulatedMember.address(of: Peer($0)) },
            recordedVoters: member.pollers.retained.voters ?? recorded)
        discovery = Discovery(
            hello, period: period, leaseTerm: settings.grantTerm(forTimeout: 0), rules: rules, now: now)
    }

    private static func node(_ record: MemberRecord, hasRejoined: Bool = false) -> MeshNode {
        var traits = NodeTraits(record.mayVote ? .member : .reader, NodeLabels())
        traits.hasRejoined = hasRejoined
        return MeshNode(
            name: SimulatedMember.name(of: record.peer), incarnation: record.incarnation, process: 0,
            regionSize: SimulatedMember.regionSize, traits: traits,
            address: SimulatedMember.address(of: record.peer))
    }

    package var call: Call { Call(hello: discovery.own, presence: discovery.presence) }

    /// A number that grows with each change of ``call``.
    package var number: UInt64 { discovery.presence.number }

    /// Returns true if this node calls the node at a place.
    package func calls(_ peer: Peer) -> Bool {
        discovery.callees.contains(SimulatedMember.address(of: peer).description)
    }

    package mutating func hear(_ call: Call, now: Int64) { discovery.hear(call.hello, call.presence, now: now) }

    package mutating func lose(_ incarnation: UInt64) { discovery.lose(incarnation) }

    /// Notes the view that this member has installed, and whether it hears a majority.
    package mutating func note(_ view: MembershipView, hasMajority: Bool) {
        discovery.note(
            RunningCluster(view: view.number, members: view.members.map { Self.node($0) }, voters: view.voters))
        discovery.note(hasMajority: hasMajority)
    }

    package mutating func step(now: Int64, wallTime: Int64, connected: Set<UInt64>) -> Event? {
        guard let event = discovery.step(now: now, wallTime: wallTime, connected: connected) else { return nil }
        switch (event, discovery.stage) {
        case (.founded(let view), _):
            return .founded(cluster: view.id.number, members: view.members.map(\.id), voters: view.voters)
        case (.found, .candidate(let id)): return .found(cluster: id.number)
        case (.leave(let departure), _): return .ends("\(event)", departure.exclusion)
        default: return .ends("\(event)", { .forgotten(view: $0) })
        }
    }
}

extension ClusterID {
    /// A number that differs for the clusters of one simulation, whose incarnations are small.
    fileprivate var number: UInt64 { gatherer << 16 | attempt }
}
