import Lockstep
import LockstepCoordination
import LockstepProtocol

/// Increments one shared counter from all members, and checks the answers of all clusters against each other.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CounterLedger: @unchecked Sendable {
    private static let group = Coordination.groups[1]

    /// An answer, with the position of its cluster in the order of the foundings.
    private struct Answer {
        let cluster: Int
        let value: Int
    }

    private unowned let world: ClusterWorld
    /// The clusters in the order of their foundings.
    private var clusters: [UInt64] = []
    /// For each cluster, the last earlier cluster whose state a founder has had; -1 if none has. Without a data directory, no node
    /// can know of the clusters in between, all of whose processes have ended or are out of reach.
    private var lastKnown: [Int] = []
    /// The incarnations that have had the state.
    private var replicas: Set<UInt64> = []
    private var calling: Set<UInt64> = []
    /// The greatest answer of the latest cluster that has given one.
    private var latest = Answer(cluster: 0, value: 0)
    private(set) var answeredCount = 0

    init(_ world: ClusterWorld) { self.world = world }

    func noteFounding(of cluster: UInt64, _ view: MembershipView) {
        guard !clusters.contains(cluster) else { return }
        clusters.append(cluster)
        let known = view.members.reduce(-1) { max($0, lastCluster(withStateIn: world.process($1))) }
        lastKnown.append(world.disks == nil ? known : clusters.count)
    }

    /// Returns the last cluster in which an earlier incarnation of a process has had the state; -1 if none has since its start.
    private func lastCluster(withStateIn process: ClusterProcess) -> Int {
        guard let earlier = process.formerIncarnation.flatMap({ world.processes[$0] }) else { return -1 }
        guard replicas.contains(earlier.record.incarnation), let cluster = clusters.firstIndex(of: earlier.cluster ?? 0)
        else { return lastCluster(withStateIn: earlier) }
        return cluster
    }

    func begin() {
        world.clock.schedule(after: 1_500) { [weak self] in self?.begin() }
        for process in world.alive where process.isMember && process.runs && !process.engine.isTurning {
            let incarnation = process.record.incarnation
            guard process.engine.member.has(Self.group) else { continue }
            replicas.insert(incarnation)
            guard let party = (process.engine.program as? CoordinationProgram)?.party,
                calling.insert(incarnation).inserted
            else { continue }
            process.engine.begin { [self] in await increment(as: incarnation, party.coordination) }
            process.wake()
        }
    }

    private func increment(as incarnation: UInt64, _ coordination: Coordination) async {
        defer { calling.remove(incarnation) }
        let before = latest
        // A call without an answer promises nothing.
        guard let value = try? await coordination.counter("ledger").add(), let process = world.processes[incarnation]
        else { return }
        world.check { try note(value, from: process, after: before) }
    }

    /// Checks an answer against the latest answer that was known when its call began.
    private func note(_ value: Int, from process: ClusterProcess, after before: Answer) throws(Violation) {
        guard let id = process.cluster, let cluster = clusters.firstIndex(of: id) else {
            preconditionFailure("a member must belong to a cluster that was founded")
        }
        answeredCount += 1
        if (cluster, value) > (latest.cluster, latest.value) { latest = Answer(cluster: cluster, value: value) }
        guard cluster >= before.cluster else {
            throw Violation(.oneCluster, "\(process.name) answers an update after a later cluster has answered one.")
        }
        guard value <= before.value else { return }
        let isExcused =
            lastKnown[(before.cluster + 1)..<(cluster + 1)].contains { $0 < before.cluster }
            || cluster > before.cluster && process.engine.member.reportsLoss(of: Self.group)
        guard !isExcused else { return }
        throw Violation(
            .nothingLost, "\(process.name) counts \(value) after \(before.value), and no member reports a loss.")
    }
}
