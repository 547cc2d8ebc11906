import LockstepFabric
import LockstepLog
import Logging
import Synchronization

/// The groups that a node hosts, accessible from any thread.
package final class GroupRegistry: Sendable {
    package let pollers: Pollers
    let callTimeout: Duration
    package let configuration: NodeConfiguration
    /// The actor types that were checked for nested sets and dictionaries.
    package let checkedActors = Mutex<Set<ObjectIdentifier>>([])
    /// The calls of this node to single members.
    package let calls: MemberCalls
    private let currentView: @Sendable () -> ClusterView
    /// The view that this node is in.
    package var view: ClusterView { currentView() }
    /// Returns true once the node has left, and will not rejoin.
    let hasLeft: @Sendable () -> Bool
    /// Returns true if the node would join again after an exclusion.
    let mayRejoin: @Sendable () -> Bool
    package let catalogueQueue: SendQueue
    package let parts: PartBudget
    private let ringSize: Int
    private let region: SharedMemoryRegion
    package let logger: Logger
    package let clock: HybridClock
    private let state = Mutex(State())
    /// The errors for new updates while the node is at its memory limit, and while a disk is nearly full. Their lock is taken before
    /// that of `state`.
    private let growthRefusals = Mutex(GrowthRefusals())
    /// The node's memory limit; `.max` without a limit.
    package let memoryLimitBytes = Atomic(Int.max)
    /// The bytes by which the process is below its memory limit, as of the last sample; `.max` without a limit.
    package let spareMemoryBytes = Atomic(Int.max)

    package struct GrowthRefusals {
        package var memory: LockstepError?
        var disk: GrowthRefusal?

        func refusal(for channel: CallChannel) -> GrowthRefusal? {
            if let disk, channel.options.durability != .inMemory { return disk }
            return memory.map { GrowthRefusal(error: $0) }
        }
    }

    private struct State {
        var groups: [GroupID: CallChannel] = [:]
        /// The values of `groups`, in the order of their indices.
        var hosted: [CallChannel] = []
        /// The groups that this node is about to host.
        var reserved: Set<GroupID> = []
        /// The groups whose replicas and logs this node is removing.
        var deleting: Set<GroupID> = []
        /// The latest groups that were deleted while this node hosted them, oldest first.
        var deleted: [GroupID] = []
        /// The number of group indices ever assigned; the catalogue's is the first.
        var indicesEver = CatalogueGroup.index + 1
        /// Memory that was taken and that no member knows of.
        var spare: [(place: GroupPlace, home: PollerHome)] = []
        /// The reason why the node is no longer a member.
        var departure: LockstepError?
        /// The registry of the node's next incarnation.
        var successor: GroupRegistry?
        var references = NodeReferences()
    }

    package init(
        pollers: Pollers, region: SharedMemoryRegion, catalogueQueue: SendQueue, calls: MemberCalls,
        view: @escaping @Sendable () -> ClusterView, hasLeft: @escaping @Sendable () -> Bool = { false },
        mayRejoin: @escaping @Sendable () -> Bool = { false },
        configuration: NodeConfiguration, logger: Logger
    ) {
        currentView = view
        self.hasLeft = hasLeft
        self.mayRejoin = mayRejoin
        self.logger = logger
        self.pollers = pollers
        clock = HybridClock(pollers.clock)
        self.calls = calls
        self.region = region
        self.catalogueQueue = catalogueQueue
        self.configuration = configuration
        callTimeout = configuration.callTimeout
        ringSize = configuration.ringBytes
        parts = PartBudget(ValueLimit(bytes: configuration.valueLimitBytes))
        references.follow(self)
        pollers.disks.onRefusal { [weak self] refusal in self?.refuseGrowth { $0.disk = refusal } }
        calls.serve(self)
    }

    /// The memory that is left in a container of which the node's memory limit is four fifths; nil without such a limit.
    package var freeContainerBytes: Int? {
        let limit = memoryLimitBytes.load(ordering: .relaxed)
        guard limit < .max / 2 else { return nil }
        return limit / 4 + min(spareMemoryBytes.load(ordering: .relaxed), limit)
    }

    /// Reserves the name of a group that this node is about to host.
    package func reserve(
        _ group: GroupID, schema: ActorSchema, of type: Any.Type?, options: GroupOptions,
        placement: ReplicaPlacement, isClientAware: Bool = false
    ) throws(LockstepError) -> CallChannel {
        if let name = options.allowedAtMemoryLimit.subtracting(schema.methods.map(\.baseName)).min() {
            throw LockstepError(
                .invalidConfiguration,
                """
                `allowedAtMemoryLimit` has "\(name)", which is not a method of \(schema.type). Give names without \
                argument labels.
                """
            )
        }
        let ringSize = options.sends ? options.ringBytes ?? ringSize : 0
        let groupIndex = try state.withLock { state throws(LockstepError) in
            if let departure = state.departure { throw departure }
            guard view.me.role.hosts else { throw Self.isWitness }
            guard !state.deleting.contains(group) else { throw LockstepError.isBeingDeleted(group) }
            state.deleted.removeAll { $0 == group }
            guard state.groups[group] == nil, state.reserved.insert(group).inserted else {
                throw LockstepError(
                    .groupHostedTwice, "This node hosts \"\(group)\" already. Host it once, and share its handle."
                )
            }
            defer { state.indicesEver += 1 }
            return state.indicesEver
        }
        return CallChannel(
            group: group, groupIndex: groupIndex, partition: options.poller ?? group.partition, ringSize: ringSize,
            options: options, schema: schema, actorType: type, placement: placement, isClientAware: isClientAware,
            registry: self
        )
    }

    func makeQueue(
        _ group: GroupID, groupIndex: Int, on poller: Poller, ringSize: Int, options: GroupOptions
    ) -> SendQueue {
        SendQueue(
            group: group, groupIndex: groupIndex, ringSize: ringSize, poller: poller, region: region,
            catalogue: catalogueQueue,
            changesKept: options.changesKept, clock: options.durability == .inMemory ? nil : clock, parts: parts,
            bulk: pollers.bulk, trustsLease: configuration.reads == .leased
        )
    }

    /// Registers a group of this node with all members. A registration with an unknown outcome is sent again: the members ignore
    /// the second one. A contested registration is repeated for a while, in which other members with the same history may come.
    func register(_ registration: Registration) async throws -> Registration.Outcome {
        let contestEnd = min(callTimeout, .seconds(3)).deadline
        while true {
            do {
                let update = try CatalogueUpdate.host(registration).encoded()
                let outcome: Registration.Outcome = try await catalogueQueue.call(
                    update, deadline: callTimeout.deadline)
                guard case .contested = outcome, now() < contestEnd else { return outcome }
                try await sleep(for: .milliseconds(50))
            } catch let error as LockstepError where error.isUnavailable && !error.isMemberOut {
                continue
            }
        }
    }

    /// Marks a reserved group as hosted, so that it can be called.
    package func publish(_ channel: CallChannel) {
        growthRefusals.withLock { refusals in
            if let refusal = refusals.refusal(for: channel) { channel.refuseGrowth(because: refusal) }
            state.withLock { state in
                state.reserved.remove(channel.group)
                guard state.departure == nil else { return }
                state.groups[channel.group] = channel
                let previous = state.hosted.lastIndex { $0.groupIndex < channel.groupIndex } ?? -1
                state.hosted.insert(channel, at: previous + 1)
            }
        }
    }

    /// Changes the reasons for which the groups, also those that are hosted later, refuse the updates that are not allowed at the memory limit.
    package func refuseGrowth(_ change: (inout GrowthRefusals) -> Void) {
        growthRefusals.withLock { refusals in
            change(&refusals)
            for channel in hosted { channel.refuseGrowth(because: refusals.refusal(for: channel)) }
        }
    }

    /// Releases the name of a group that could not be registered.
    package func release(_ group: GroupID) {
        state.withLock { _ = $0.reserved.remove(group) }
    }

    /// Keeps a name from being hosted until ``endDeleting(_:)``, and returns the channel that it had, which is forgotten.
    /// It waits for a call of `host` that has reserved the name.
    package func beginDeleting(_ group: GroupID) async throws -> CallChannel? {
        while !state.withLock({ state in
            state.deleting.insert(group)
            return !state.reserved.contains(group)
        }) {
            try await sleep(for: .milliseconds(1))
        }
        return state.withLock { state in
            guard let channel = state.groups.removeValue(forKey: group) else { return nil }
            state.hosted.removeAll { $0 === channel }
            state.deleted = (state.deleted + [group]).suffix(DeletedHistory.countMax)
            return channel
        }
    }

    package func endDeleting(_ group: GroupID) { state.withLock { _ = $0.deleting.remove(group) } }

    /// Forgets every group, because the node has left, and returns their channels.
    @discardableResult
    package func leave(because error: LockstepError) -> [CallChannel] {
        let channels = state.withLock { state in
            state.departure = state.departure ?? error
            state.groups = [:]
            return exchange(&state.hosted, with: [])
        }
        references.noteEnd(of: channels)
        return channels
    }

    /// The directory of the node's actor references.
    package var references: NodeReferences { state.withLock { $0.references } }

    /// Takes over the references of the node's former incarnation, before any group is hosted.
    package func inheritReferences(of former: GroupRegistry) {
        let references = former.references
        state.withLock { $0.references = references }
    }

    /// Redirects the calls made through this registry to the groups of `registry`.
    package func supersede(by registry: GroupRegistry) {
        state.withLock { $0.successor = registry }
        references.follow(registry)
    }

    /// The groups that can be called, in the order of their indices.
    package var hosted: [CallChannel] { state.withLock { $0.hosted } }

    /// The error for requests that come after the node has left.
    private var departure: LockstepError { state.withLock { $0.departure } ?? LockstepError.hasLeft }

    private static let isWitness = LockstepError(
        .unsupported, "This node is a witness: it votes and hosts nothing. Host the group on other members."
    )

    /// Takes back memory that no member knows of.
    package func giveBack(_ place: GroupPlace, near home: PollerHome) {
        state.withLock { $0.spare.append((place, home)) }
    }

    /// Returns memory for a group's counter row and ring.
    func takePlace(ringSize: Int, isReadInPlace: Bool, near home: PollerHome) throws -> GroupPlace {
        let spare = state.withLock { state in
            state.spare.firstIndex { spare in
                spare.place.ringSize == ringSize && spare.place.isReadInPlace == isReadInPlace && spare.home == home
            }.map { state.spare.remove(at: $0) }
        }
        if let spare { return spare.place }
        do {
            return try GroupPlace.allocate(in: region, ringSize: ringSize, isReadInPlace: isReadInPlace, near: home)
        } catch {
            throw LockstepError(error)
        }
    }

    /// Runs `body` between two turns of a poller; throws that the node has left if `body` returns nil or the poller has
    /// ended.
    package func on<Value: Sendable>(
        _ poller: Poller, _ body: @escaping @Sendable (PollerLoop) -> Value?
    ) async throws -> Value {
        try await on(poller) { loop, answer in answer(body(loop)) }
    }

    /// Runs `body` between two turns of a poller, and waits for the value that it passes to its callback, perhaps
    /// later.
    func on<Value: Sendable>(
        _ poller: Poller,
        _ body: @escaping @Sendable (PollerLoop, @escaping @Sendable (Value?) -> Void) -> Void
    ) async throws -> Value {
        // The thread may be about to end, or stuck.
        if let departure = state.withLock(\.departure) { throw departure }
        return try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Value, any Error>) in
            let answer: @Sendable (Value?) -> Void = { value in
                guard let value else { return continuation.resume(throwing: self.departure) }
                continuation.resume(returning: value)
            }
            if !poller.run({ loop in body(loop, answer) }) { answer(nil) }
        }
    }

    /// The NUMA node in whose memory an offset lies.
    func numaNode(at offset: Int) -> Int? { region.numaNode(at: offset) }

    /// Allocates memory that belongs to no group, and returns its offset.
    package func allocate(_ byteCount: Int) throws(FabricError) -> Int { try region.allocate(byteCount) }

    /// Returns the channel of a hosted group whose actor has this type name.
    func channel(to group: GroupID, of type: String) throws(LockstepError) -> CallChannel {
        try channel(to: group, named: type) { $0.typeName == type }
    }

    /// Returns the channel of a hosted group of any actor.
    package func channel(to group: GroupID) throws(LockstepError) -> CallChannel {
        try channel(to: group, named: "an actor") { $0.actorType != nil }
    }

    private func channel(
        to group: GroupID, named type: @autoclosure () -> String, isMeant: (CallChannel) -> Bool
    ) throws(LockstepError) -> CallChannel {
        let (found, departure, successor) = state.withLock { ($0.groups[group], $0.departure, $0.successor) }
        if let successor { return try successor.channel(to: group, named: type(), isMeant: isMeant) }
        if let departure { throw departure }
        guard let channel = found else {
            if state.withLock({ $0.deleted.contains(group) }) { throw LockstepError.deleted(group) }
            throw LockstepError(
                .groupNotHosted,
                "The member does not host \"\(group)\". Choose a name that `lockstep status` lists, or let the members call `node.host` for it first."
            )
        }
        guard isMeant(channel) else {
            throw LockstepError(
                .schemaMismatch,
                "The group \"\(group)\" is of \(channel.typeName), not of \(type()). Resolve it as that type."
            )
        }
        return channel
    }
}
