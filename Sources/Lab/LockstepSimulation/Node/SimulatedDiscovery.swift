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
        case founded(cluster: UInt64, members: [UInt64])
        case found(cluster: UInt64)
        /// This incarnation has to end, for a reason, and the node searches again.
        case ends(String)
    }

    private var discovery: Discovery
    private let pollers: Pollers

    /// Creates the discovery of a node that has just started. The first `seedCount` places are the seeds.
    package init(
        of member: SimulatedMember, seedCount: Int, expected: Int, period: Int64, rules: Rules, now: Int64
    ) {
        pollers = member.pollers
        let hello = RendezvousHello(
            cluster: SimulatedMember.cluster, expected: expected, node: Self.node(member.me),
            votes: pollers.log?.votes ?? [])
        let seeds = (0..<seedCount).map { SimulatedMember.address(of: Peer($0)) }
        discovery = Discovery(hello, seeds: seeds, period: period, rules: rules, now: now)
    }

    private static func node(_ record: MemberRecord) -> MeshNode {
        MeshNode(
            name: SimulatedMember.name(of: record.peer), incarnation: record.incarnation, process: 0,
            regionSize: SimulatedMember.regionSize, traits: NodeTraits(record.votes ? .member : .reader, NodeLabels()),
            address: SimulatedMember.address(of: record.peer))
    }

    package var call: Call { Call(hello: discovery.own, presence: discovery.presence) }

    /// A number that grows with each change of ``call``.
    package var number: UInt64 { discovery.presence.number }

    package mutating func hear(_ call: Call, now: Int64) { discovery.hear(call.hello, call.presence, now: now) }

    package mutating func lose(_ incarnation: UInt64) { discovery.lose(incarnation) }

    /// Notes the view that this member has installed, and whether it hears a majority.
    package mutating func note(_ view: MembershipView, hasMajority: Bool) {
        discovery.note(RunningCluster(view: view.number, members: view.members.map(Self.node)))
        guard discovery.stage.report?.hasMajority != hasMajority else { return }
        discovery.note(hasMajority: hasMajority, stake: pollers.stake)
    }

    package mutating func step(now: Int64, wallTime: Int64, connected: Set<UInt64>) -> Event? {
        guard let event = discovery.step(now: now, wallTime: wallTime, connected: connected) else { return nil }
        switch (event, discovery.stage) {
        case (.founded(let members), .member(let report)):
            return .founded(cluster: report.id.number, members: members.map(\.id))
        case (.found, .candidate(let id)): return .found(cluster: id.number)
        default: return .ends("\(event)")
        }
    }
}

extension ClusterID {
    /// A number that differs for the clusters of one simulation, whose incarnations are small.
    fileprivate var number: UInt64 { gatherer << 16 | attempt }
}
