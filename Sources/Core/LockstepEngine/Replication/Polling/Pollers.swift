import LockstepFabric
import LockstepProtocol
import Synchronization

/// The pollers of a node. Each has its share of the groups: the groups in the partitions whose number, modulo the
/// number of pollers, is its index.
///
/// The first poller also holds the catalogue. It receives all commands about views and passes them on, so the others
/// see catalogue changes and the end of a view in the same order as it does.
package final class Pollers: Sendable {
    package let all: [Poller]
    /// The updates that take long, here and at the other members.
    package let stalls = StallBoard()
    /// The members whose disks are nearly full.
    let disks = DiskBoard()
    /// The time with which the node stamps its updates.
    package let clock = ClusterClock()
    /// The log of the node's durable groups; nil if the node has no data directory.
    package let log: NodeLog?
    /// The large messages of all groups; nil in tests that have none.
    package let bulk: BulkStore?
    /// The time for which a view may wait for further groups of the node.
    package let waitLimits: ViewWaitLimits
    /// The things that the node keeps for its next incarnation.
    package let retained: RetainedState
    package let holds: HoldLease
    private let tasks: [PollerTasks]
    private let placed = Mutex(Placed())

    /// The pollers of the groups that this node hosts, or is about to host.
    private struct Placed {
        var groups: [GroupID: Poller] = [:]
        var indices: [Int: Poller] = [:]
    }

    /// Creates one poller for each channel of the region.
    package init(
        _ region: SharedMemoryRegion, homes: [PollerHome], log: NodeLog? = nil, bulk: BulkStore? = nil,
        waitLimits: ViewWaitLimits = ViewWaitLimits(), lagLimits: LagLimits = LagLimits(),
        retained: RetainedState = RetainedState(), spinTime: Duration? = nil
    ) {
        self.retained = retained
        holds = HoldLease(retained)
        self.waitLimits = waitLimits
        self.log = log
        self.bulk = bulk
        precondition(homes.count == region.pollers, "a region must have a channel for each poller")
        let lease = Lease()
        let lags = LagBoard(lagLimits, log: log)
        all = homes.enumerated().map { index, home in
            Poller(
                index: index, home: home, waker: region.waker(of: .poller(index)), lease: lease, lags: lags,
                retained: retained, spinTime: spinTime)
        }
        tasks = all.map { PollerTasks($0) }
        log?.clock.withLock { $0 = clock }
    }

    package var first: Poller { all[0] }
    /// All pollers but the first.
    package var others: ArraySlice<Poller> { all.dropFirst() }
    /// The node's lease, shared by all pollers: while it holds, the other members do not go on without this node.
    package var lease: Lease { first.lease }
    /// The complaints of all pollers about slow members.
    package var lags: LagBoard { first.lags }

    // MARK: - The poller of a group

    /// Assigns a poller to a group that this node hosts.
    func place(_ group: GroupID, groupIndex: Int, on partition: Int) -> Poller {
        let poller = all[partition % all.count]
        placed.withLock {
            $0.groups[group] = poller
            $0.indices[groupIndex] = poller
        }
        return poller
    }

    /// Forgets the poller of a deleted group.
    package func forget(_ group: GroupID, groupIndex: Int) {
        placed.withLock {
            $0.groups[group] = nil
            $0.indices[groupIndex] = nil
        }
        retained[group] = nil
    }

    /// The poller of a group; the first if the node does not host it.
    package func poller(of group: GroupID) -> Poller { placed.withLock { $0.groups[group] } ?? first }

    func poller(ofGroupAt groupIndex: Int) -> Poller { placed.withLock { $0.indices[groupIndex] } ?? first }

    /// Returns the executor for tasks that prefer a poller's thread.
    package func executor(of poller: Poller) -> PollerTasks { tasks[poller.index] }

    // MARK: - Work for all pollers

    /// Runs a command on every poller, in no particular order.
    package func run(_ command: @escaping @Sendable (PollerLoop) -> Void) {
        for poller in all { poller.run(command) }
    }

    /// Runs a command on every poller; the other pollers run it after all earlier commands from the first. Calls `then`
    /// when each poller has run it or has ended.
    package func runInOrder(
        _ command: @escaping @Sendable (PollerLoop) -> Void, then: @escaping @Sendable () -> Void = {}
    ) {
        let runOnOthers: @Sendable () -> Void = { [self] in others.run(command) { _ in then() } }
        let isRunning = first.run { loop in
            command(loop)
            runOnOthers()
        }
        if !isRunning { runOnOthers() }
    }

    /// Runs `onFirst` on the first poller, then `onOther` with its result on each other poller, after all earlier
    /// commands from the first. `then` receives all results, on the thread that finishes last.
    func runInOrder<Value: Sendable>(
        _ onFirst: @escaping @Sendable (PollerLoop) -> Value,
        _ onOther: @escaping @Sendable (PollerLoop, Value) -> Value,
        then: @escaping @Sendable ([Value]) -> Void
    ) {
        first.run { [self] loop in
            let value = onFirst(loop)
            others.run({ onOther($0, value) }) { then([value] + $0) }
        }
    }
}

// MARK: - Views

extension Pollers {
    /// Wedges the groups of a view on every poller; `then` receives the report for the membership.
    package func wedge(view: UInt64, then: @escaping @Sendable (WedgeReport) -> Void) {
        let wedge: @Sendable (PollerLoop) -> WedgedLoop? = { loop in
            guard loop.view.number == view else { return nil }
            return WedgedLoop(
                receivedAtWedge: loop.wedge(), restored: loop.restoredGroups, catalogue: loop.receivedCatalogue,
                view: loop.view)
        }
        runInOrder(wedge, { loop, _ in wedge(loop) }) { loops in
            let loops = loops.compactMap(\.self)
            let restored = loops.reduce(into: Set<GroupID>()) { $0.formUnion($1.restored) }
            var report = WedgeReport(
                receivedAtWedge: loops.flatMap(\.receivedAtWedge),
                holders: loops.first.map { $0.catalogue.holders(in: $0.view, restored: restored) } ?? [])
            report.lacksGroups = loops.first?.lacksGroups == true
            then(report)
        }
    }

    /// Ends every group, because the node is out of its cluster. A node that joins again keeps copies of its groups in memory.
    ///
    /// - Parameter hasAccepted: True if this node has accepted a successor of its view.
    package func end(_ exclusion: Exclusion, because error: LockstepError, hasAccepted: Bool) {
        // An excluded member delivers nothing more: only the others know the trims.
        guard exclusion != .left else {
            return runInOrder({ $0.retire(because: error) }, then: retained.beginCapture())
        }
        guard !error.isFinal else { return runInOrder { $0.fail(error, deliversTheRest: false) } }
        let leaveCopies: @Sendable (PollerLoop) -> Void = { loop in
            loop.leaveCopies(
                andFail: error, isLastView: !hasAccepted && exclusion == .abandoned(view: loop.view.number))
        }
        runInOrder(leaveCopies, then: retained.beginCapture())
    }

    /// Ends a view at its trims, and begins the next on all pollers.
    ///
    /// - Parameters:
    ///   - connect: Connects each poller's fabric with exactly the members of the next view.
    ///   - then: Told whether this node has the whole catalogue.
    package func install(
        _ view: ClusterView, _ installation: Installation, connect: @escaping @Sendable (any Fabric) -> Void,
        then: @escaping @Sendable (_ isWhole: Bool) -> Void
    ) {
        let install: @Sendable (PollerLoop, CatalogueCopy?) -> CatalogueCopy = { loop, catalogue in
            loop.install(view, catalogue, trim: installation.trim, connect: connect)
            return loop.catalogue
        }
        runInOrder({ install($0, nil) }, install) { [bulk] catalogues in
            bulk?.forget(before: view)
            then(catalogues[0].isWhole)
        }
    }
}

/// One poller's part of the report of a member that wedges its view.
private struct WedgedLoop: Sendable {
    let receivedAtWedge: [ReceivedAtWedge]
    /// The groups whose state this node was given.
    let restored: [GroupID]
    let catalogue: CatalogueState
    let view: ClusterView

    var lacksGroups: Bool {
        let me = view.me.incarnation
        return catalogue.began == nil || catalogue.expectsMoreGroups(on: me) || catalogue.isCatchingUp(me)
    }
}

extension Collection<Poller> {
    /// Runs a command on every poller. `then` receives the results of the pollers that have not ended, on the thread
    /// that finishes last, or at once if there are no pollers.
    func run<Value: Sendable>(
        _ command: @escaping @Sendable (PollerLoop) -> Value, then: @escaping @Sendable ([Value]) -> Void
    ) {
        let gathering = Gathering(expected: count, then)
        for poller in self where !poller.run({ gathering.add(command($0)) }) { gathering.add(nil) }
        if isEmpty { then([]) }
    }
}

/// Collects values from several threads, and passes them on when the last thread has reported.
private final class Gathering<Value: Sendable>: Sendable {
    private let state: Mutex<(values: [Value], missing: Int)>
    private let then: @Sendable ([Value]) -> Void

    init(expected: Int, _ then: @escaping @Sendable ([Value]) -> Void) {
        state = Mutex(([], expected))
        self.then = then
    }

    /// Records one poller's result; nil if it has none.
    func add(_ value: Value?) {
        let values = state.withLock { state -> [Value]? in
            if let value { state.values.append(value) }
            state.missing -= 1
            return state.missing == 0 ? state.values : nil
        }
        if let values { then(values) }
    }
}
