import CLockstep
import LockstepFabric
import LockstepProtocol
import Logging

/// Keeps a node's place in its cluster: it joins, agrees on views with the other members, gets their state, and leaves.
///
/// A majority of the voters decides each view. The actor runs on a thread of its own, which sends the node's heartbeats: do not
/// isolate code of your own to it.
public actor Membership {
    nonisolated let me: MemberRecord
    nonisolated let configuration: NodeConfiguration
    nonisolated let resources: NodeResources
    nonisolated let rendezvous: Rendezvous
    nonisolated let inbox: MeshInbox
    nonisolated let exchange: StateExchange
    nonisolated let feed: ViewFeed
    nonisolated let logger: Logger
    private nonisolated let thread: MembershipThread

    /// Answered when the node is a member, when others have its state, and when it is out.
    nonisolated let joined = PendingReply(onCancel: .waitsOn)
    nonisolated let handedOver = PendingReply(onCancel: .waitsOn)
    nonisolated let ended = PendingReply(onCancel: .waitsOn)

    // MARK: - Views

    /// The protocol. It reads the memory in `peerMemories`, and so must not be used once `ending` is set.
    var machine: MembershipMachine
    /// The view that the pollers have begun; nil until this node is a member.
    var installed: MembershipView?
    /// A decided view in which the memory of some member is not here yet.
    var pending: Installation?
    /// True while the data directory has yet to write the voters.
    var isRecordingVoters = false
    /// Asks for later views while no majority is heard.
    var asking: Task<Void, any Error>?

    /// Tells the server of clients whether this node is in a view and hears a majority of it, at each change.
    nonisolated let majority = AsyncStream.makeStream(of: Bool.self, bufferingPolicy: .bufferingNewest(1))

    /// The names of the nodes over which every majority is counted, whether or not they are members at present.
    public nonisolated var voters: [String] { view.voterNames }

    /// The reports of the last 16 view changes, as this node saw them, the latest last.
    public private(set) var changes: [ClusterView.ChangeReport] = []

    /// The nodes that were put in quarantine and have not returned, by name.
    public var quarantines: [ClusterView.Quarantine] { resources.pollers.quarantines }

    /// The names of the members of which a majority complains. They stay in the view as long as the cluster needs them.
    public var slowMembers: [String] { ending == nil ? machine.slowMembers.map(\.name) : [] }

    /// The view that this node is in, or was in last.
    public nonisolated var view: ClusterView { feed.current }

    /// The views of this node, beginning with the current one, until it is out of the cluster.
    public nonisolated var views: AsyncStream<ClusterView> { feed.stream() }

    // MARK: - Peers

    let fabric: NodeFabric
    /// The memory of every connected node, by incarnation. A departed node's memory stays for two views, since it may
    /// be read until then.
    var peerMemories: [UInt64: any PeerMemory] = [:]
    /// The node at each place in the fabric's tables.
    var places: [Peer: MemberRecord] = [:]
    /// Former members and candidates whose places newcomers have taken, and whose memory is not released yet.
    var displaced: [MemberRecord] = []
    var departed = DepartedNodes()
    var dead: Set<UInt64> = []
    /// Members whose memory is out of reach, and asked for again.
    var renewed: Set<UInt64> = []
    /// The members that were silent, and excused, before the last step.
    var starved = PeerSet()
    /// The candidates that follow this node's views, by their places.
    var followers: [Peer: UInt64] = [:]

    /// The counts of this node's requests to its RDMA device; nil if it has opened none.
    package nonisolated var rdmaCounts: NodeStatus.RDMA? {
        rendezvous.network?.rdma.device.flatMap { NodeStatus.RDMA($0) }
    }

    /// Returns the size of the RDMA packets to a member; nil if RDMA does not connect the member.
    package nonisolated func rdmaPacketSize(to member: ClusterView.Member) -> VerbsPacketSize? {
        (inbox.memory(of: member.incarnation) as? VerbsMemory)?.packetSize
    }

    // MARK: - Clocks

    /// Returns the wall clock's time in nanoseconds. Tests replace it.
    var readWallClock: @Sendable () -> Int64 = { lockstep_realtime_ns() }
    var clocks: ClockComparison
    /// The time since which each clock has disagreed with the cluster's time, by its member's incarnation.
    var disagreeingSince: [UInt64: Int64] = [:]
    /// The clocks that were found wrong in the last ten minutes, by the names of their members.
    var wrongClocks: [String: WrongClock] = [:]

    // MARK: - Leaving

    /// The reason why this node leaves though it was not asked to.
    var reasonToLeave: LockstepError?
    /// True if this member asks for a view without itself, as soon as the work under its holds has ended.
    var wantsToLeave = false
    /// True while this member is about to leave, and has state that others need.
    var isNeeded = false
    /// Ends this node if the others do not let it go in time.
    var leaveAlarm: Task<Void, any Error>?
    /// The reason why this node is out of the cluster; nil until it is.
    var ending: LockstepError?
    var isClosed = false

    // MARK: - The loop

    /// Starts as a member of the cluster's first view, or as a candidate that follows `view` from outside.
    init(
        _ me: MemberRecord, in view: MembershipView, _ configuration: NodeConfiguration, _ resources: NodeResources,
        _ rendezvous: Rendezvous, _ inbox: MeshInbox, feed: ViewFeed?, logger: Logger
    ) throws {
        self.me = me
        self.configuration = configuration
        self.resources = resources
        self.rendezvous = rendezvous
        self.inbox = inbox
        self.logger = logger
        // No task sees view 0: the join returns when a real one is published.
        self.feed = try feed ?? ViewFeed(ClusterView(MembershipView(number: 0, members: [me]), me: me))
        exchange = StateExchange(pollers: resources.pollers, mesh: rendezvous.mesh) {
            inbox.memory(of: $0).map(StateExchange.Route.init)
        }
        thread = MembershipThread(waker: resources.region.waker(of: .membership))
        fabric = NodeFabric(own: resources.region, me: me.peer, channel: .membership)
        machine = MembershipMachine(
            me: me, view: view, region: resources.region.region, layout: resources.layout,
            settings: configuration.membershipSettings, now: now())
        clocks = ClockComparison(me: me.incarnation)
        resources.pollers.clock.isCompared = false
        resources.calls.begin(over: rendezvous.mesh)
        resources.pollers.bulk?.begin(over: rendezvous.mesh)
        do {
            try thread.start { self.assumeIsolated { $0.run() } }
        } catch {
            throw LockstepError(.unsupportedHost, error.description, cause: error)
        }
    }

    /// The membership's own thread.
    public nonisolated var unownedExecutor: UnownedSerialExecutor { thread.asUnownedSerialExecutor() }

    /// Runs a closure on the actor unless the node is out by then. Unlike tasks, closures run in the order of the calls.
    nonisolated func tell(_ body: @escaping @Sendable (isolated Membership) -> Void) {
        guard !ended.isAnswered else { return }
        thread.run { self.assumeIsolated { if $0.ending == nil { body($0) } } }
    }

    /// Turns and sleeps until this node is out of the cluster. The actor's other methods run between two steps.
    private func run() {
        inbox.serve(self)
        resources.pollers.log?.diskWatch.onChange { [weak self] in self?.tell { _ in } }
        rendezvous.seeds?.onDeparture { [weak self] reason in self?.tell { $0.depart(because: reason) } }
        do {
            let life = try resources.holdLife(resources.region)
            if machine.view.rank(of: me) != nil { try found() }
            while ending == nil { fabric.park(until: deadline, unless: turn) }
            stop()
            // The members of this host take the end of the life for a death, and free this node's locks at once.
            let sleeper = Sleeper()
            while !resources.pollers.holds.revoke() {
                if !thread.runJobs() { sleeper.sleep(since: sleeper.wakes, until: Self.holdPause.deadline) }
            }
            _ = consume life
            return
        } catch let error as Rendezvous.TryAgain {
            failJoining(error)
        } catch {
            failJoining(error as? LockstepError ?? LockstepError(.unsupportedHost, "\(error)", cause: error))
        }
        stop()
    }

    /// The time between two checks whether the work under this node's holds has ended.
    private static let holdPause = Duration.milliseconds(1)

    private var deadline: Int64 {
        wantsToLeave && !machine.isLeaving ? min(machine.deadline, Self.holdPause.deadline) : machine.deadline
    }

    private func stop() {
        fabric.connect(only: [:])
        peerMemories = [:]
        // No task may wait for a comparison that will not come.
        resources.pollers.clock.isCompared = true
        ended.succeed(ending ?? .hasLeft)
    }

    /// Steps the machine once; false if the thread may sleep.
    private func turn() -> Bool {
        let hasRunJobs = thread.runJobs()
        if ending == nil { sweepDeparted(at: now()) }
        guard ending == nil else { return true }
        // After the jobs, which may take long: a heartbeat that waits in a socket must not count as silence.
        fabric.poll()
        noteDeaths()
        noteStarved()
        exchangeStalls()
        let formerPressure = machine.diskPressure
        resources.pollers.reportLags(to: &machine)
        compareClocks()
        if machine.isDefunct { giveUpHandOver() }
        machine.noteLeaving(wantsToLeave && resources.pollers.holds.revoke())
        let isGreeting = machine.hastenFirstEcho()
        let effects = machine.step(now: now())
        for effect in effects { perform(effect) }
        // A disk can fill up between two heartbeats.
        if isGreeting || machine.diskPressure != formerPressure {
            fabric.notify(PeerSet(places.keys), of: Doorbell.all) { true }
        }
        if resources.pollers.lease.set(until: machine.leaseEnd) { resources.pollers.run { $0.noteLease() } }
        resources.pollers.holds.confirm(at: machine.holdsConfirmedAt)
        if let report = machine.takeReport().flatMap({ ClusterView.ChangeReport($0) }) {
            changes = (changes + [report]).suffix(16)
            logger.info("the view has changed", metadata: ["change": "\(report)"])
        }
        return hasRunJobs || !effects.allSatisfy(isHeartbeat)
    }

    private func isHeartbeat(_ effect: MembershipEffect) -> Bool {
        if case .push(let ranges, _) = effect { ranges.allSatisfy { $0 == resources.layout.pulse } } else { false }
    }

    // MARK: - The operator

    /// Goes on without members that are silent and have ended for good, where the rest are no majority.
    ///
    /// This is the last resort. Between hosts, start empty nodes at the addresses of the lost voters instead if that is possible.
    /// Otherwise this takes them out of the voters without a majority: the node leaves its view, and founds a new cluster with the
    /// remaining voters. On one host the members count as dead. `lockstep members forget` does the same.
    ///
    /// > Warning: If the named members still run, and are a majority together, there are two clusters afterwards. Make sure that
    /// > their processes have ended.
    ///
    /// - Parameter names: The names of the members, or of the ``voters``.
    /// - Throws: ``LockstepError``: ``LockstepError/Code/invalidConfiguration`` if one of them is heard, or is unknown.
    public func forget(_ names: [String]) throws {
        if let ending {
            guard !ending.isFinal else { throw ending }
            throw LockstepError(
                .notExecuted,
                """
                Nothing is forgotten, because this node is in no view. Give the command to a node that still is a member. If there is \
                none, take the lost voters out of the seeds, and use `lockstep log recover --accept-loss`.
                """, cause: ending)
        }
        if let voters = machine.view.voters { return try forget(names, among: voters) }
        let records = try names.map { name in
            guard let record = machine.view.members.first(where: { $0.name == name }) else {
                throw LockstepError(
                    .invalidConfiguration,
                    "No member of view \(machine.view.number) is called \"\(name)\": `lockstep status` lists them."
                )
            }
            guard record != me, machine.suspects.contains(record.peer) else {
                throw LockstepError(
                    .invalidConfiguration,
                    "The member \"\(name)\" is still responding: let it leave, or end its process.")
            }
            return record
        }
        for record in records {
            dead.insert(record.incarnation)
            machine.noteDead(record.peer, incarnation: record.incarnation)
        }
        logger.warning("members are forgotten", metadata: ["members": "\(names.joined(separator: ", "))"])
    }
}
