import LockstepFabric
import Synchronization

/// Gets the state of groups for replicas that come later, and gives it to others: in chunks, so that one node encodes
/// while the other decodes, and neither needs memory for all of it twice.
///
/// `docs/internals/state-transfer.md` has the messages.
package final class StateExchange: Sendable {
    private let pollers: Pollers
    private let mesh: any MeshPort
    /// The number and the size of the messages in which a state travels.
    private let messages: StateChunk.Slots
    /// Returns the best route to a node; nil if there is no connection to the node.
    private let route: @Sendable (_ node: UInt64) -> Route?
    private let state = Mutex(State())
    /// The pause after a refusal before the next member is asked, which may be about to get the state.
    private let pause = Duration.milliseconds(5)
    /// The interval between checks that other nodes are still taking chunks.
    private let lookPause = Duration.milliseconds(20)
    /// The time for which states come in messages after a window of this node has failed.
    private let windowPause = Duration.seconds(60)

    /// The means by which a large state can reach a node.
    package enum Route: Sendable {
        case messages
        case sharedMemory
        case rdma(VerbsMemory)

        package init(_ memory: any PeerMemory) {
            switch memory {
            case is SharedPeerMemory: self = .sharedMemory
            case let memory as VerbsMemory: self = .rdma(memory)
            default: self = .messages
            }
        }
    }

    private struct State {
        var searches = StateSearches()
        /// The members that the searches ask, by incarnation.
        var sources: [UInt64: MeshNode] = [:]
        /// The states being received, by request number.
        var incoming: [UInt64: (source: UInt64, state: IncomingState)] = [:]
        /// The states being sent to other nodes.
        var outgoing: [Receiver: OutgoingState] = [:]
        /// The number of chunk acknowledgements from other nodes.
        var taken: UInt64 = 0
        /// The time from which this node accepts windows again.
        var windowPauseEnd = Int64.min
        var hasEnded = false
    }

    private struct Receiver: Hashable {
        let node: UInt64
        let request: UInt64
    }

    package init(
        pollers: Pollers, mesh: any MeshPort, messages: StateChunk.Slots = .messages,
        route: @escaping @Sendable (_ node: UInt64) -> Route?
    ) {
        self.pollers = pollers
        self.mesh = mesh
        self.messages = messages
        self.route = route
    }

    // MARK: - Members that come and go

    /// Ends the transfers with all nodes but `members`. Replicas that need their state ask anew.
    package func keep(only members: Set<UInt64>) {
        state.withLock { state in
            state.searches.endOpen()
            state.sources = state.sources.filter { members.contains($0.key) }
        }
        end { !members.contains($0) }
    }

    /// The connection to a node has ended: data in transit is lost.
    package func noteDisconnected(_ node: UInt64) {
        // In this order, because another thread may accept a state meanwhile.
        for request in state.withLock({ $0.searches.open(at: node) }) { refuse(request, because: nil) }
        end { $0 == node }
    }

    private func end(where isGone: (_ node: UInt64) -> Bool) {
        let (incoming, outgoing) = state.withLock { state in
            (
                state.incoming.values.filter { isGone($0.source) }.map(\.state),
                state.outgoing.filter { isGone($0.key.node) }.map(\.value)
            )
        }
        for incoming in incoming { incoming.end(because: .isGone) }
        for outgoing in outgoing { outgoing.end(because: .isGone) }
    }

    /// Ends all transfers, because this node is out of the cluster.
    package func close() {
        let former = state.withLock { state in
            defer { state = State(hasEnded: true) }
            return state
        }
        for (_, incoming) in former.incoming.values { incoming.end(because: .hasEnded) }
        for outgoing in former.outgoing.values { outgoing.end(because: .hasEnded) }
    }

    // MARK: - Asking

    /// Asks the sources in turn for a group's state, until one sends it or the view ends.
    package func ask(_ sources: [ClusterView.Member], for group: GroupID, groupIndex: Int, in view: UInt64) {
        guard !sources.isEmpty else { return }
        state.withLock { state in
            guard !state.hasEnded else { return }
            state.searches.begin(sources.map(\.incarnation), for: group, groupIndex: groupIndex, in: view)
            for source in sources { state.sources[source.incarnation] = MeshNode(source) }
        }
        askNext(groupIndex)
    }

    private func askNext(_ groupIndex: Int) {
        switch state.withLock({ $0.searches.next(groupIndex) }) {
        case .ask(let question):
            guard route(question.source) != nil else {
                if let node = state.withLock({ $0.sources[question.source] }) { mesh.connect(to: node) }
                return refuse(question.request, because: nil)
            }
            mesh.send(
                .giveState(
                    group: question.group.name, request: question.request, view: question.view,
                    log: pollers.log?[question.group]?.request(acceptingLess: question.isRepeated),
                    acceptsWindow: state.withLock(\.windowPauseEnd) <= now()),
                to: question.source
            )
        case .isHopeless(let view, let reasons):
            pollers.poller(ofGroupAt: groupIndex).run {
                $0.giveUpState(groupIndex, in: view, because: reasons.joined(separator: " "))
            }
        case .isOver:
            break
        }
    }

    /// Returns the progress of a group's last search: the source, the start time, and the amount received.
    package func progress(of groupIndex: Int) -> StateProgress? {
        state.withLock { state -> StateProgress? in
            guard let search = state.searches.progress(of: groupIndex) else { return nil }
            let (bytes, fraction) = state.incoming[search.request]?.state.progress ?? (0, 0)
            return StateProgress(source: search.source, began: search.began, bytes: bytes, fraction: fraction)
        }
    }

    // MARK: - Taking

    /// Takes a message of another node: a request for a state, or an answer to one.
    package func take(_ message: ClusterMessage, from node: UInt64, _ descriptor: Descriptor?) {
        switch message {
        case .giveState(let group, let request, let view, let log, let acceptsWindow):
            give(GroupID(group), log, in: view, to: Receiver(node: node, request: request), mayUseWindow: acceptsWindow)
        case .state(let request, let position, let updates, let executed, let way):
            receive(request, by: way, descriptor, from: node) { [pollers] groupIndex, view, incoming in
                let snapshot = ReplicaSnapshot(updates: updates, executed: executed, state: .incoming(incoming))
                pollers.poller(ofGroupAt: groupIndex).run {
                    $0.putState(groupIndex, position: position, in: view, snapshot)
                }
            }
        case .window(let request, let peer):
            state.withLock { $0.outgoing[Receiver(node: node, request: request)] }?.note(peer)
        case .chunk(let request, let chunk):
            guard let incoming = state.withLock({ $0.incoming[request]?.state }) else {
                return mesh.send(.tookChunks(request: request, count: .max), to: node)
            }
            incoming.put(chunk)
        case .noState(let request, let reason):
            refuse(request, because: reason)
        case .tookChunks(let request, let count):
            let outgoing = state.withLock { state in
                state.taken += 1
                return state.outgoing[Receiver(node: node, request: request)]
            }
            if count == .max { outgoing?.end(because: .isNotWanted) } else { outgoing?.note(taken: count) }
        default:
            break
        }
    }

    private typealias Reader = @Sendable (_ groupIndex: Int, _ view: UInt64, IncomingState) -> Void

    /// Prepares the way of an announced state, and passes the state to `read`. If the way fails, the state is requested again.
    private func receive(
        _ request: UInt64, by way: StateChunk.Way, _ descriptor: Descriptor?, from node: UInt64, read: @escaping Reader
    ) {
        let size = StateChunk.Slots.large.bytes
        switch way {
        case .messages:
            accept(request, in: nil, from: node, read)
        case .sharedMemory:
            // There may be memory for the state at the next request.
            guard let descriptor, let block = try? SharedMemoryBlock(mapping: descriptor.number, size: size) else {
                return decline(request, of: node)
            }
            accept(request, in: .shared(block), from: node, read)
        case .window(let peer):
            // Pinning takes milliseconds, during which the mesh must serve the other nodes.
            BlockingThread.run(named: "lockstep-pin") { [self] in
                guard case .rdma(let memory) = route(node) else { return decline(request, of: node) }
                // Messages need nothing of the device, so its reason for a refusal does not matter.
                guard let window = VerbsWindow(size: size, to: memory), (try? window.connect(to: peer)) != nil else {
                    pauseWindows()
                    return decline(request, of: node)
                }
                accept(request, in: .window(window), from: node, read)
            }
        }
    }

    private func pauseWindows() { state.withLock { $0.windowPauseEnd = windowPause.deadline } }

    private func decline(_ request: UInt64, of node: UInt64) {
        mesh.send(.tookChunks(request: request, count: .max), to: node)
        refuse(request, because: nil)
    }

    private func accept(_ request: UInt64, in memory: ChunkMemory?, from node: UInt64, _ read: Reader) {
        let accepted = state.withLock { state -> (groupIndex: Int, view: UInt64, incoming: IncomingState)? in
            guard !state.hasEnded, let (groupIndex, view, source) = state.searches.accept(request) else { return nil }
            let incoming = IncomingState(in: memory) { [weak self] progress in
                self?.note(progress, of: request, from: source)
            }
            state.incoming[request] = (source, incoming)
            return (groupIndex, view, incoming)
        }
        guard let (groupIndex, view, incoming) = accepted else {
            return mesh.send(.tookChunks(request: request, count: .max), to: node)
        }
        if case .window(let window) = memory { mesh.send(.window(request: request, window.endpoint), to: node) }
        read(groupIndex, view, incoming)
    }

    private func note(_ progress: IncomingState.Progress, of request: UInt64, from source: UInt64) {
        switch progress {
        case .taken(let count):
            mesh.send(.tookChunks(request: request, count: count), to: source)
        case .windowFailed:
            pauseWindows()
        case .isOver(let isWhole):
            state.withLock { _ = $0.incoming.removeValue(forKey: request) }
            if !isWhole { mesh.send(.tookChunks(request: request, count: .max), to: source) }
        }
    }

    private func refuse(_ request: UInt64, because reason: String?) {
        let (groupIndex, incoming) = state.withLock { state in
            (state.searches.refuse(request, because: reason), state.incoming[request]?.state)
        }
        // If the state had begun to arrive, the replica asks again once it notices the interruption.
        incoming?.end(because: .cannotBeGiven(reason ?? "The member that sent the state no longer has it."))
        guard let groupIndex else { return }
        Task {
            await sleepUnlessCancelled(for: pause)
            askNext(groupIndex)
        }
    }

    // MARK: - Giving

    /// Waits while other nodes fetch this node's state: until `isOver`, or until no chunk has been taken for `limit`.
    package nonisolated(nonsending) func waitWhileGiving(limit: Duration, until isOver: () -> Bool) async throws {
        var taken = state.withLock(\.taken)
        var deadline = limit.deadline
        while !isOver(), now() < deadline {
            try await sleep(for: min(limit, lookPause))
            let takenNow = state.withLock(\.taken)
            if takenNow != taken {
                taken = takenNow
                deadline = limit.deadline
            }
        }
    }

    /// The progress of each state that is being sent to another member, from 0 to 1.
    package var given: [Double] { state.withLock { $0.outgoing.values.map(\.progress) } }

    /// The chunks that other members have still to take, for each transfer; an empty window without one.
    package var resources: [ResourceUse] {
        [ResourceUse(.transferChunks, 0, of: messages.count)] + state.withLock { $0.outgoing.values.map(\.use) }
    }

    /// Gives a member the state of a group as it is now.
    private func give(_ group: GroupID, _ log: LogRequest?, in view: UInt64, to receiver: Receiver, mayUseWindow: Bool)
    {
        let refuse: @Sendable (String?) -> Void = { [self] in
            mesh.send(.noState(request: receiver.request, reason: $0?.cutToSentence), to: receiver.node)
        }
        pollers.poller(of: group).run { [self] loop in
            loop.giveState(of: group, in: view) { [self] given in
                guard let (position, snapshot) = given else { return refuse(nil) }
                // The state is encoded on another thread, so that the replica keeps running.
                BlockingThread.run(named: "lockstep-state") { [self] in
                    defer { state.withLock { _ = $0.outgoing.removeValue(forKey: receiver) } }
                    func open(isLarger: (_ bytes: Int) -> Bool) throws -> OutgoingState {
                        let memory = try makeMemory(for: receiver.node, mayUseWindow: mayUseWindow, isLarger)
                        return try announce(snapshot, at: position, through: memory, to: receiver)
                    }
                    do {
                        switch (snapshot.state, log) {
                        case (.captured(let captured), _): try captured.write(to: open(isLarger: captured.isLarger))
                        case (.logged(let send), let log?): try send(log) { bytes in try open { bytes > $0 } }
                        default: refuse(nil)
                        }
                    } catch StateInterruption.isNotReady, StateInterruption.windowFailed {
                        refuse(nil)
                    } catch is StateInterruption {
                        // The requesting node no longer wants the state.
                    } catch {
                        refuse("\(error)")
                    }
                }
            }
        }
    }

    /// Returns the memory through which a state reaches a node; nil if the state travels in messages.
    ///
    /// - Parameter isLarger: Returns true if the state has more than a number of bytes.
    private func makeMemory(for node: UInt64, mayUseWindow: Bool, _ isLarger: (Int) -> Bool) throws -> ChunkMemory? {
        let size = StateChunk.Slots.large.bytes
        switch route(node) {
        case .sharedMemory where isLarger(messages.size):
            // There may be memory for the state at the next request.
            guard let block = try? SharedMemoryBlock(name: "lockstep-state", size: size) else {
                throw StateInterruption.isNotReady
            }
            return .shared(block)
        // A state that needs no acknowledgement in messages has arrived before a window is connected.
        case .rdma(let memory) where mayUseWindow && isLarger(messages.bytes):
            return VerbsWindow(size: size, to: memory).map(ChunkMemory.window)
        default:
            return nil
        }
    }

    /// Announces a state to a member, and returns the sender of its chunks.
    private func announce(
        _ snapshot: ReplicaSnapshot, at position: UInt64, through memory: ChunkMemory?, to receiver: Receiver
    ) throws -> OutgoingState {
        let outgoing = OutgoingState(through: memory, messages: messages) { [self] chunk in
            let message = ClusterMessage.chunk(request: receiver.request, chunk)
            mesh.sendPaced(ClusterMessage.kind, message.bytes, to: receiver.node)
        }
        try state.withLock { state in
            guard !state.hasEnded else { throw StateInterruption.hasEnded }
            state.outgoing[receiver] = outgoing
        }
        let (way, descriptor): (StateChunk.Way, Descriptor?) =
            switch memory {
            case nil: (.messages, nil)
            case .shared(let block): (.sharedMemory, try block.descriptor.map { try Descriptor(copying: $0) })
            case .window(let window): (.window(window.endpoint), nil)
            }
        mesh.send(
            .state(
                request: receiver.request, position: position, updates: snapshot.updates, executed: snapshot.executed,
                way: way),
            with: descriptor, to: receiver.node
        )
        return outgoing
    }
}

extension MeshPort {
    /// Sends a message to a node. Without a connection to it, nothing happens.
    package func send(_ message: ClusterMessage, with descriptor: Descriptor? = nil, to node: UInt64) {
        send(ClusterMessage.kind, message.bytes, with: descriptor, to: node)
    }
}
