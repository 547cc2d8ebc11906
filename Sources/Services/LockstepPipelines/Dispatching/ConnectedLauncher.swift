/// The dispatcher's record of a launcher, which is a process that starts and kills workers.
final class ConnectedLauncher {
    let peer: Peer
    /// The random number that the launcher's workers have in their ``Launched``. It stays the same when the launcher reconnects.
    let id: UInt64
    unowned let route: Route
    /// The number of workers that the launcher is to have, for each of its stages.
    var counts: [Int: Int]
    /// The number of ticks for which the launcher has had a share of a stage's workers, and no worker.
    var emptyTicks: [Int: Int] = [:]
    /// The processes that the launcher has yet to be told to kill, by stage.
    var dismissals: [Int: [Int32]] = [:]
    private var sentOrders: LaunchOrders?

    init(_ peer: Peer, id: UInt64, stages: [Int], of route: Route) {
        self.peer = peer
        self.id = id
        self.route = route
        counts = Dictionary(stages.map { ($0, 0) }) { $1 }
    }

    /// Returns true if the launcher can start workers for a stage.
    func serves(_ stage: Int) -> Bool { counts[stage] != nil }

    /// Returns the process IDs of the launcher's connected workers, in ascending order.
    func processes(in pool: Pool) -> [Int32] {
        pool.workers.values.compactMap(\.launched).filter { $0.launcher == id }.map(\.process).sorted()
    }

    /// Returns an order for each stage; nil if the orders are those that were sent last.
    func takeOrders() -> LaunchOrders? {
        let stages = counts.sorted { $0.key < $1.key }.map { stage, count in
            LaunchOrder(
                stage: stage, count: count, connected: processes(in: route.pools[stage]),
                dismissed: dismissals.removeValue(forKey: stage) ?? [])
        }
        let orders = LaunchOrders(stages: stages, isReady: route.isReady)
        guard orders != sentOrders else { return nil }
        sentOrders = orders
        return orders
    }
}
