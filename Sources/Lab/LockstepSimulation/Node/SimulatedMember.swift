import CLockstep
@_spi(RawGroups) import Lockstep
import LockstepFabric
import LockstepProtocol
import Logging

/// A node that a simulation steps: its poller's loop with all of its groups, and the tasks of its program, as they are on a
/// real node. The simulation is its clock, its fabric, its membership and its connections with other nodes.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
package final class SimulatedMember: @unchecked Sendable {
    /// Runs the tasks of this node's program.
    package let process: SimulatedProcess
    let me: MemberRecord
    private let region: SharedMemoryRegion
    let pollers: Pollers
    private let registry: GroupRegistry
    private let catalogueQueue: SendQueue
    private let present: Present
    private var loop: PollerLoop?
    private var turns = 0
    private let port: Port
    private let exchange: StateExchange
    private let calls: MemberCalls
    let probation: Probation
    /// Returns true if an incarnation has followed an excluded incarnation of the same process.
    var hasRejoined: (UInt64) -> Bool = { _ in false }
    /// Returns the name that a member has in views.
    var nameOfMember: (MemberRecord) -> String = { SimulatedMember.name(of: $0.peer) }
    private let rules: Rules
    /// The host of all nodes, if they share their memory.
    private let host: HostIdentity
    /// The thread that serves clients; nil until a client connects.
    private var clients: (listener: SimulatedListener, loop: ClientServerLoop)?
    /// False if the clients are told that this node has no majority.
    private var hasMajority = true
    /// The key shared by the simulated nodes and clients.
    static let key = SecretKey([1, 2, 3])
    package static let cluster = "simulated"
    private static let logger = Logger(label: "lockstep.simulated") { _ in SwiftLogNoOpLogHandler() }

    /// The view that the tasks of the program see.
    private final class Present: @unchecked Sendable {
        var view: ClusterView

        init(_ view: ClusterView) { self.view = view }
    }

    /// Messages so small that a state needs several, and waits for room.
    private static let messages = StateChunk.Slots(count: 2, size: 1024)

    /// The location of the membership's row in each region.
    package static let row = MembershipLayout(
        start: SharedMemoryRegion.firstAllocation + 2 * CounterRow.size + 2 * CatalogueGroup.ringSize, capacity: 128)
    private static let bulkStart = row.start + (row.size + 63) & ~63
    /// Blocks so small that a call needs several, and waits for slots.
    private static let bulk = BulkLayout(
        start: bulkStart, peers: 16, buffers: 3, blockBytes: 512, window: 3, entryBytes: 2048)
    /// The size of each region.
    package static let regionSize = bulkStart + bulk.size + 80 << 10

    /// - Parameters:
    ///   - time: The time on the node's clocks.
    ///   - callTimeout: In nanoseconds, by these clocks.
    ///   - rules: The rules of the multicast that hold.
    ///   - sharesMemory: True if the nodes read each other's memory directly.
    ///   - storage: The data directory, if the node has one.
    /// - Throws: If this process has no memory for it, or the directory cannot be opened.
    package init(
        _ me: MemberRecord, at time: Int64, callTimeout: Int64, rules: Rules, sharesMemory: Bool,
        storage: SimulatedStorage? = nil, lagLimits: LagLimits = LagLimits(), retained: RetainedState = RetainedState()
    ) throws {
        host = sharesMemory ? HostIdentity(value: 1) : .unshared
        process = SimulatedProcess(seed: me.incarnation)
        process.enter(at: time)
        self.me = me
        self.rules = rules
        region = try SharedMemoryRegion(name: "lockstep-simulated", size: Self.regionSize)
        let place = try GroupPlace.allocate(in: region, ringSize: CatalogueGroup.ringSize)
        let row = try region.allocate(Self.row.size)
        let words = try region.allocate(Self.bulk.size)
        precondition(
            place == .catalogue && row == Self.row.start && words == Self.bulkStart,
            "every region must begin in the same way")
        pollers = Pollers(
            region, homes: [PollerHome()], log: try storage?.open(in: process, rules: rules),
            bulk: BulkStore(region, Self.bulk, poolBytes: 1 << 16),
            waitLimits: ViewWaitLimits(callTimeout: .nanoseconds(callTimeout)), lagLimits: lagLimits,
            retained: retained)
        catalogueQueue = SendQueue(
            group: CatalogueGroup.group, groupIndex: CatalogueGroup.index, ringSize: CatalogueGroup.ringSize,
            poller: pollers.first,
            region: region)
        var configuration = NodeConfiguration(cluster: Self.cluster, name: "simulated", expecting: 1)
        configuration.callTimeout = .nanoseconds(callTimeout)
        configuration.ringBytes = 4096
        let present = Present(ClusterView(simulated: MembershipView(number: 0, members: [me]), me: me, on: host))
        self.present = present
        let port = Port(present.view.me)
        exchange = StateExchange(pollers: pollers, mesh: port, messages: Self.messages) { [unowned port] in
            port.isConnected(with: $0) ? .messages : nil
        }
        calls = MemberCalls(pollers: pollers)
        probation = Probation(pollers: pollers, mesh: port)
        calls.begin(over: port)
        pollers.bulk?.begin(over: port)
        pollers.log?.onFailure { error in
            storage?.note("leaves: \(error.message)")
            port.giveUp(error)
        }
        self.port = port
        port.exchange = exchange
        port.calls = calls
        registry = GroupRegistry(
            pollers: pollers, region: region, catalogueQueue: catalogueQueue, calls: calls, view: { present.view },
            configuration: configuration, logger: Self.logger)
    }

    /// Returns the name of a node, which all its incarnations share.
    static func name(of peer: Peer) -> String { "\(peer.index)" }

    /// Returns the place among the voters that a node holds in all its incarnations.
    static func voter(of peer: Peer) -> Voter { Voter(address: address(of: peer).description, name: name(of: peer)) }

    /// The node's own memory.
    package var memory: Region { region.region }

    // MARK: - Turns

    /// Lets the poller's thread go on: it takes a turn, and parks in the fabric if there was nothing to do.
    package func step() {
        poller.occupy { loop?.step(&turns) }
        // A simulated sleep returns at once. The time until the next step must not look like one long update.
        poller.progress.park()
    }

    /// True if this node knows the groups of the cluster.
    package var hasCatalogue: Bool { loop?.catalogue.isWhole ?? false }

    /// Returns the groups that have begun as far as this node knows, and may have a state that can be lost.
    package func known(of groups: [GroupID]) -> [GroupID] {
        guard let loop, loop.catalogue.isWhole, !groups.isEmpty else { return [] }
        // A group may have begun for others.
        let state = loop.isWedged ? loop.receivedCatalogue : loop.catalogue.state
        return groups.filter(state.hasBegun)
    }

    /// Returns the error that stops this node in a group whose members do not agree or have damaged its memory.
    package func damage(to group: GroupID) -> LockstepError? {
        let refusal = loop?.replicaState(of: group)?.refusal
        return refusal?.code == .corruptMemory ? refusal : nil
    }

    /// True if every member that had the state of a group is gone.
    package func isLost(_ group: GroupID) -> Bool { loop?.catalogue.state.isLost(group) ?? false }

    /// Returns true if the members have reported that a group may lack acknowledged updates.
    func reportsLoss(of group: GroupID) -> Bool { loop?.catalogue.state.stateLoss(of: group) != nil }

    /// True if this node has the state of a group.
    package func has(_ group: GroupID) -> Bool { loop?.replicaState(of: group)?.hasState ?? false }

    /// True if this node refuses a durable group, because catching up would cut marked entries.
    package func refuses(_ group: GroupID) -> Bool { loop?.replicaState(of: group)?.refusal?.code == .incompatible }

    /// True if the replicas of a group differ, and an operator has to choose the replica to keep.
    func awaitsChoice(in group: GroupID) -> Bool { loop?.catalogue.state.dispute(in: group) != nil }

    /// Describes a durable group as this node sees it, with the reasons why it waits or the node has left.
    package func condition(of group: GroupID) -> String {
        let state = loop?.catalogue.state
        let parts: [String?] = [
            has(group) ? "has the state" : refuses(group) ? "keeps its marked entries" : "has no state",
            state?.durable(group).map { "\($0.stage) in term \($0.vote.term)" },
            state?.suspension(of: group), damage(to: group)?.message, pollers.log?.ending?.message,
        ]
        return parts.compactMap(\.self).joined(separator: "; ")
    }

    /// True if other threads have queued work for the poller's thread, which wakes it.
    package var isWorkLeft: Bool { poller.isWorkLeft }

    private var poller: Poller { pollers.first }

    /// A request of the node's threads to the simulation.
    package enum Request {
        /// A view is to begin in which groups have other replicas.
        case view(after: UInt64)
        /// This node has the catalogue, which it needs to be in the view.
        case hasCatalogue(view: UInt64)
        case restored(group: Int, view: UInt64)
        /// Sends a message to another node, identified by its incarnation.
        case message(Message, to: UInt64)
        /// This node leaves, because it cannot be a member or because others have its state; or it has to stay.
        case leave(Bool)
    }

    /// A message between nodes, apart from the memory of their groups.
    package struct Message: Sendable {
        fileprivate let kind: UInt16
        fileprivate let bytes: [UInt8]
        fileprivate let descriptor: Descriptor?

        var size: Int { bytes.count }
    }

    /// Takes the requests since the last call.
    package func takeRequests() -> [Request] {
        defer { port.requests = [] }
        return port.requests
    }

    /// Handles a message from another node.
    package func take(_ message: Message, from node: UInt64) {
        if message.kind == ProbationMessage.kind { return probation.take(message.bytes, from: node) }
        if message.kind == BufferMessage.kind {
            return pollers.bulk?.take(message.bytes, from: node, message.descriptor) ?? ()
        }
        guard message.kind == ClusterMessage.kind else { return calls.take(message.kind, message.bytes, from: node) }
        if let message = try? ClusterMessage(message.bytes) { exchange.take(message, from: node, nil) }
    }

    func isConnected(with node: UInt64) -> Bool { port.isConnected(with: node) }

    package func noteConnected(_ node: UInt64) {
        port.connected.insert(node)
        calls.noteConnected(node)
    }

    /// The connection to a node has ended, and the messages on their way are lost.
    package func noteDisconnected(_ node: UInt64) {
        port.connected.remove(node)
        calls.noteDisconnected(node)
        exchange.noteDisconnected(node)
    }

    // MARK: - Views

    /// Begins the first view of this node.
    ///
    /// - Parameter hasCatalogue: False if the node came later than other members, which have to give it the groups.
    package func begin(
        _ view: MembershipView, after installation: Installation? = nil, on fabric: any Fabric, hasCatalogue: Bool
    ) {
        let view = ClusterView(
            simulated: view, me: me, on: host, after: installation, name: nameOfMember, hasRejoined: hasRejoined)
        present.view = view
        keep(only: view)
        let catalogue = Catalogue(view: view, isWhole: hasCatalogue, poller: poller, logger: Self.logger)
        let loop = poller.occupy {
            PollerLoop(
                poller: poller, fabric: fabric, view: view, catalogue: catalogue, catalogueQueue: catalogueQueue,
                membership: port, bulk: pollers.bulk, spins: false, rules: rules, waitLimits: pollers.waitLimits)
        }
        self.loop = loop
        poller.adopt(loop)
    }

    /// Wedges the groups of a view; `then` receives the report for the membership.
    package func wedge(view: UInt64, then: @escaping @Sendable (WedgeReport) -> Void) {
        pollers.wedge(view: view, then: then)
    }

    /// Ends a view and begins the next.
    ///
    /// - Parameters:
    ///   - connect: Connects the fabric with the members of the next view.
    ///   - then: Receives whether this node has the catalogue.
    package func install(
        _ installation: Installation, connect: @escaping @Sendable (any Fabric) -> Void,
        then: @escaping @Sendable (_ hasCatalogue: Bool) -> Void
    ) {
        let view = ClusterView(
            simulated: installation.view, me: me, on: host, after: installation, name: nameOfMember,
            hasRejoined: hasRejoined)
        keep(only: view)
        pollers.install(view, installation, connect: connect) {
            [present, orders = clients?.loop.sockets.orders] isWhole in
            present.view = view
            orders?.give(.view)
            then(isWhole)
        }
    }

    private func keep(only view: ClusterView) {
        let members = Set(view.members.map(\.incarnation))
        exchange.keep(only: members)
        calls.keep(only: members)
    }

    /// Records a lease: the other members do not go on without this one before `end`, by the node's clock.
    package func noteLease(until end: Int64) {
        if pollers.lease.set(until: end) { pollers.run { $0.noteLease() } }
    }

    /// Fails the calls in flight, because less than a majority of the view is heard.
    package func noteNoMajority() { pollers.run { $0.failInFlight(.noMajority) } }

    /// Ends every group, and with it every call.
    package func end(_ exclusion: Exclusion, hasAccepted: Bool) {
        exchange.close()
        pollers.holds.revoke()
        pollers.end(exclusion, because: LockstepError(exclusion), hasAccepted: hasAccepted)
        registry.leave(because: LockstepError(exclusion))
        calls.end(because: LockstepError(exclusion))
        clients?.loop.sockets.orders.give(.stop(isOrderly: true))
        serveClients()
    }

    /// Ends everything, so that no task and no loop is left that holds this node.
    package func dissolve() {
        let error = LockstepError(.left)
        exchange.close()
        registry.leave(because: error)
        calls.end(because: error)
        if let loop { poller.dismiss(loop, because: error) }
        pollers.log?.end(because: error)
        process.end()
        loop = nil
        clients = nil
        port.requests = []
        port.exchange = nil
        port.calls = nil
    }

    /// Returns when other members have the state of this node's replicas.
    package func handOver() async {
        let permission = PendingReply(onCancel: .waitsOn)
        poller.run { $0.noteLeaving(permission) }
        try? await permission.value(as: Void.self)
    }

    /// Records the requests of the node's threads. The simulation takes them after the step.
    private final class Port: MembershipPort, MeshPort, @unchecked Sendable {
        let own: MeshNode
        var requests: [Request] = []
        var connected: Set<UInt64> = []
        var exchange: StateExchange?
        var calls: MemberCalls?

        init(_ me: ClusterView.Member) { own = MeshNode(me) }

        func isConnected(with node: UInt64) -> Bool { connected.contains(node) }

        // The mesh.

        func connect(to node: MeshNode) {}

        func send(_ kind: UInt16, _ bytes: [UInt8], with descriptor: Descriptor?, to node: UInt64) {
            if isConnected(with: node) {
                requests.append(.message(Message(kind: kind, bytes: bytes, descriptor: descriptor), to: node))
            }
        }

        // The membership.

        func requestView(in view: UInt64) { requests.append(.view(after: view)) }

        func noteRestored(group: Int, in view: UInt64) { requests.append(.restored(group: group, view: view)) }

        func noteCatalogue(in view: UInt64) { requests.append(.hasCatalogue(view: view)) }

        func requestState(of group: GroupID, from sources: [ClusterView.Member], groupIndex: Int, in view: UInt64) {
            exchange?.ask(sources, for: group, groupIndex: groupIndex, in: view)
        }

        func transfer(to groupIndex: Int) -> StateProgress? { exchange?.progress(of: groupIndex) }

        func giveUp(_ error: LockstepError) { requests.append(.leave(true)) }

        func noteLeaving(_ mayLeave: Bool) { requests.append(.leave(mayLeave)) }

        var callDeadline: Int64? { calls?.deadline }

        func expireCalls(at now: Int64) { calls?.expire(at: now) }

        func endCalls(because error: LockstepError) { calls?.end(because: error) }
    }

    /// Takes part in a raw group, as ``Node/hostRaw(_:order:placement:options:_:)`` does.
    package func hostRaw<Receiver: RawReceiver>(
        _ group: GroupID, placement: ReplicaPlacement, _ make: @escaping @Sendable () -> Receiver
    ) async throws -> RawGroup<Receiver> {
        RawGroup(try await registry.hostRaw(group, .total, GroupOptions(), placement, make))
    }

    // MARK: - Clients

    /// Returns the address at which clients reach a node.
    package static func address(of peer: Peer) -> NodeAddress { NodeAddress("node", port: peer.index + 1) }

    /// Accepts a client's connection.
    ///
    /// - Throws: If this process has no descriptors left.
    package func admit(_ socket: SimulatedSocket) throws {
        let clients = try self.clients ?? makeServer()
        self.clients = clients
        clients.listener.waiting.give(socket)
    }

    private func makeServer() throws -> (SimulatedListener, ClientServerLoop) {
        let listener = SimulatedListener(waiting: try OrderQueue())
        let loop = try ClientServerLoop(
            ClientRequestHandler(node: present.view.me.name, registry: registry), cluster: Self.cluster, Self.key,
            .clusterKeyOnly, [listener], Self.logger)
        loop.follow(.majority(hasMajority))
        return (listener, loop)
    }

    /// Tells the present and future clients whether this node hears a majority of its view.
    package func tellClients(hasMajority: Bool) {
        self.hasMajority = hasMajority
        clients?.loop.sockets.orders.give(.majority(hasMajority))
    }

    /// Lets the thread that serves clients go on as far as it can without sleeping.
    package func serveClients() {
        if let clients, !clients.loop.turn() { self.clients = nil }
    }

    /// The time at which the thread that serves clients wakes up by itself, by the node's clock; nil if it does not.
    package var clientDeadline: Int64? { clients?.loop.nextDeadline }
}

extension SimulatedMember: GroupHost {
    package func host<Replica: ReplicatedActor>(
        _ group: GroupID, placement: ReplicaPlacement = .everyone, options: GroupOptions = GroupOptions(),
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Handle where Replica.Effect == Never {
        Replica.Handle(Group(try await registry.host(group, options, placement, { _, _ in }, make)))
    }

    package var executor: any TaskExecutor { pollers.executor(of: poller) }
}

extension ClusterView {
    /// The view of simulated nodes, which have not introduced themselves.
    init(
        simulated view: MembershipView, me: MemberRecord, on host: HostIdentity,
        after installation: Installation? = nil,
        name: @escaping (MemberRecord) -> String = { SimulatedMember.name(of: $0.peer) },
        hasRejoined: @escaping (UInt64) -> Bool = { _ in false }
    ) {
        func members(_ records: [MemberRecord], of view: MembershipView) -> [Member] {
            records.map { record in
                var traits = NodeTraits(record.mayVote ? .member : .reader, NodeLabels())
                traits.host = host
                traits.hasRejoined = hasRejoined(record.incarnation)
                return Member(
                    name: name(record), rank: view.rank(of: record) ?? 0,
                    incarnation: record.incarnation, processID: 0,
                    traits: traits,
                    regionSize: SimulatedMember.regionSize, peer: record.peer,
                    address: SimulatedMember.address(of: record.peer))
            }
        }
        let change = installation.map { installation in
            Change(
                time: Timestamp(nanoseconds: Int64(clamping: installation.decision.time)),
                joined: members(installation.joined, of: installation.view),
                left: members(installation.left, of: installation.previous),
                failed: members(installation.failed, of: installation.previous),
                silent: members(installation.silent, of: installation.previous),
                slow: members(installation.slow, of: installation.previous))
        }
        self.init(
            number: view.number, members: members(view.members, of: view), rank: view.rank(of: me) ?? 0, change: change,
            voters: view.voters)
    }
}
