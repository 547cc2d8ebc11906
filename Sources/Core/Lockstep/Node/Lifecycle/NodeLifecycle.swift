import Logging
import Synchronization

/// A node through all its incarnations: the present one, and the data needed to make the next, when the others have
/// gone on without this one.
///
/// The next incarnation has new resources, including its memory: the previous memory may still be read. The channels of
/// users' handles, the registry of their references and the feed of their views carry over to it.
final class NodeLifecycle: Sendable {
    /// The pause between two attempts to rejoin.
    private static let pause = Duration.seconds(1)
    /// The time in which a removed node leaves. It is short, because a node that hangs delays the others for as long.
    private static let removalTimeout = Duration.seconds(2)

    let configuration: NodeConfiguration
    let monitor: NodeMonitor
    let nodeLocals = NodeLocals()
    private let logger: Logger
    private let state: Mutex<State>
    private let registries: Lineage<GroupRegistry>
    private let hostServer = Mutex<HostServer?>(nil)

    private struct State {
        var incarnation: Incarnation
        var hosted: [Hosted] = []
        /// The length at which deleted groups are next removed from `hosted`.
        var sweepCount = 0
        /// The task that rejoins the cluster after an exclusion.
        var keeper: Task<Void, Never>?
        /// True if the node will not rejoin: the present incarnation is the last.
        var isLeaving = false
    }

    /// A group as its user has hosted it.
    private struct Hosted {
        /// The channel of the group's handle.
        let channel: CallChannel
        let channels: Lineage<CallChannel>
        let open: @Sendable (Incarnation) async throws -> CallChannel
    }

    init(_ configuration: NodeConfiguration, _ incarnation: Incarnation, _ monitor: NodeMonitor, logger: Logger) {
        self.monitor = monitor
        monitor.follow(incarnation)
        self.configuration = configuration
        self.logger = logger
        state = Mutex(State(incarnation: incarnation))
        registries = Lineage(incarnation.registry)
        serveHost()
        acceptRemoval(of: incarnation)
        guard configuration.rejoin == .automatically else { return }
        let keeper = Task { await keep() }
        state.withLock { $0.keeper = keeper }
    }

    /// The present incarnation, or the last.
    var incarnation: Incarnation { state.withLock(\.incarnation) }

    /// Serves the node's status to other processes on this host, and accepts their commands.
    private func serveHost() {
        let address = StatusAddress(cluster: configuration.cluster, node: configuration.name)
        let inquiries = Inquiry.allCases.map { inquiry in
            HostServer.Service(at: address.address(of: inquiry)) { [monitor] socket in
                // Nothing is read, so that no process can harm the node by sending data.
                if let bytes = await monitor.answer(inquiry) { await StatusMessage.send(bytes, to: socket) }
            }
        }
        let services = inquiries + [HostServer.Service(at: address.orders) { [self] in await serveOrder(on: $0) }]
        do {
            let server = try HostServer(services)
            hostServer.withLock { $0 = server }
            monitor.follow(services)
        } catch {
            logger.warning("`lockstep status` cannot ask this node", metadata: ["reason": "\(error)"])
        }
    }

    private func serveOrder(on socket: LocalSocket) async {
        var isDrained = false
        await AdminCommand.serve(socket) { order, author in
            let answer = await incarnation.answer(order, of: author)
            if case .drain = order { isDrained = answer.refusal == nil }
            return answer
        }
        guard isDrained else { return }
        // After the answer, because the process may end as soon as the node has left.
        logger.notice("an operator drains this node")
        Task {
            do {
                try await incarnation.retire(configuration.name)
            } catch {
                logger.warning(
                    "this node may stay a voter of durable groups; run `lockstep remove` for it on another member's host",
                    metadata: ["reason": "\(error)"])
            }
            await leave()
        }
    }

    private func acceptRemoval(of incarnation: Incarnation) {
        let leave: @Sendable () -> Void = { [weak self] in
            guard let self else { return }
            logger.warning("an operator removes this node")
            Task { await self.leave(within: Self.removalTimeout) }
        }
        incarnation.membership.inbox.onRemoval(leave)
        // A removed node can still take part in the first view of a restart. The task throws when the node is out anyway.
        Task {
            try await incarnation.denialKeeper.run { incarnation.clientServer.withLock { $0 }?.dismissRevoked() }
            // Hosting a group has made the node a voter again. It must leave even if that cannot be undone now.
            try? await incarnation.retire(incarnation.membership.view.me.name)
            leave()
        }
    }

    /// Hosts a group, now and in every later incarnation.
    func host(_ open: @escaping @Sendable (Incarnation) async throws -> CallChannel) async throws -> CallChannel {
        while true {
            let incarnation = incarnation
            let channel: CallChannel
            do {
                channel = try await open(incarnation)
            } catch {
                guard await isSucceeded(incarnation) else { throw error }
                continue
            }
            let isPresent = state.withLock { state in
                guard state.incarnation === incarnation else { return false }
                // Swept whenever the list has doubled, so that hosting many groups takes linear time.
                if state.hosted.count >= state.sweepCount {
                    state.hosted.removeAll(where: \.channel.isDeleted)
                    state.sweepCount = 2 * state.hosted.count
                }
                state.hosted.append(Hosted(channel: channel, channels: Lineage(channel), open: open))
                return true
            }
            if isPresent { return channel }
        }
    }

    /// Returns true if an incarnation was excluded, and the next one has begun within the time that a join may take.
    /// The time for which the members keep this node out does not count.
    private func isSucceeded(_ former: Incarnation) async -> Bool {
        guard configuration.rejoin == .automatically, await former.membership.ending?.code == .excluded else {
            return false
        }
        var deadline = configuration.joinTimeout.deadline
        while incarnation === former, !state.withLock(\.isLeaving), now() < deadline {
            guard await sleepUnlessCancelled(for: .milliseconds(10)) else { break }
            if monitor.keptOut != nil { deadline = configuration.joinTimeout.deadline }
        }
        return incarnation !== former
    }

    /// Leaves, and does not come back. Nothing happens the second time.
    func leave(within timeout: Duration? = nil) async {
        monitor.noteLeaving()
        defer { monitor.stop() }
        // A task of its own: if the caller is cancelled, the node still hands over its state and ends its threads.
        await Task {
            let callTime = (timeout ?? configuration.leaveTimeout) / 5
            guard let timeout else { return await leaveInOrder(callTime: callTime) }
            // Only a cancellation would throw, and this task is never cancelled.
            let done: Void? = try? await within(timeout) { await self.leaveInOrder(callTime: callTime) }
            if done == nil { await abandon(after: timeout) }
        }.value
    }

    private func abandon(after timeout: Duration) async {
        let error = LockstepError(
            .notMember,
            """
            This node has stopped, because it could not hand over and leave within \(timeout). Raise `leaveTimeout`, or use \
            `lockstep drain`, which waits for a transfer.
            """)
        logger.critical("this node stops: the time to leave has run out", metadata: ["after": "\(timeout)"])
        incarnation.abandon(because: error)
        await incarnation.membership.leave(isAbrupt: true)
    }

    private func leaveInOrder(callTime: Duration) async {
        await nodeLocals.prepareToLeave()
        defer { nodeLocals.removeAll() }
        let keeper = state.withLock { state in
            state.isLeaving = true
            return state.keeper
        }
        keeper?.cancel()
        await incarnation.membership.handOver()
        await incarnation.finishCalls(within: callTime)
        await incarnation.leave()
        await keeper?.value
        // The handles of a node that leaves while it is excluded must not go on saying that it will be back.
        for group in state.withLock(\.hosted) {
            group.channel.current.queue.state.withLock { $0.failure?.isFinal = true }
        }
        incarnation.membership.feed.end()
        // The server's services retain this object.
        hostServer.withLock { $0.take() }?.stop()
        await (logger.handler as? LogRelay)?.flush()
    }

    // MARK: - Coming back

    private func keep() async {
        while case let ending = await incarnation.membership.waitForEnd(), ending.code == .excluded {
            await incarnation.registry.pollers.retained.waitForCaptures(until: configuration.stallTimeout.deadline)
            await incarnation.leave(because: ending)
            state.withLock { $0.hosted.removeAll(where: \.channel.isDeleted) }
            guard let next = await comeBack() else { return }
            logger.warning(
                "this node has returned to the cluster",
                metadata: ["view": "\(next.membership.view.number)", "was out because": "\(ending.message)"])
            guard await move(to: next) else { return await next.leave() }
        }
    }

    /// Joins again, until that succeeds; nil if the node is to leave.
    private func comeBack() async -> Incarnation? {
        while !Task.isCancelled {
            do {
                return try await Incarnation.join(
                    configuration, feed: incarnation.membership.feed, retained: incarnation.registry.pollers.retained,
                    logger: logger
                ) { [weak monitor] in monitor?.note($0) }
            } catch is CancellationError {
                return nil
            } catch let failure {
                // The former incarnation's own lock would be reported as that of another node.
                let error: any Error = incarnation.registry.pollers.log?.hangingWrite ?? failure
                monitor.noteJoinFailure(error)
                logger.error("this node has not come back yet", metadata: ["reason": "\(error)"])
                // A node that has only waited in vain must be there when the others come.
                if (error as? LockstepError)?.code != .joinTimedOut { await sleepUnlessCancelled(for: Self.pause) }
            }
        }
        return nil
    }

    /// Goes on as another incarnation; false if the node is to leave.
    private func move(to next: Incarnation) async -> Bool {
        next.registry.inheritReferences(of: incarnation.registry)
        let before = state.withLock { state -> State? in
            guard !state.isLeaving else { return nil }
            defer { state.incarnation = next }
            return state
        }
        guard let before else { return false }
        acceptRemoval(of: next)
        for former in registries.add(next.registry) { former.supersede(by: next.registry) }
        for group in before.hosted { await host(group, in: next) }
        monitor.follow(next)
        return true
    }

    /// Hosts a group in a new incarnation. It tries again after a transient error, as long as that incarnation is a member.
    private func host(_ group: Hosted, in next: Incarnation) async {
        while !next.membership.ended.isAnswered, !Task.isCancelled {
            do {
                let channel = try await group.open(next)
                for former in group.channels.add(channel) { former.supersede(by: channel) }
                return
            } catch let error as LockstepError where error.isTransient {
                logger.warning(
                    "a group is not hosted again yet",
                    metadata: ["group": "\(group.channel.group)", "reason": "\(error)"])
                await sleepUnlessCancelled(for: .milliseconds(10))
            } catch {
                // The group's handles must not go on saying that the node will be back.
                let failure =
                    error as? LockstepError
                    ?? LockstepError(
                        .groupNotHosted,
                        "This node has joined again, and cannot host \"\(group.channel.group)\": \(error). Fix the cause, and restart the node.",
                        cause: error)
                group.channel.current.queue.state.withLock { $0.failure = failure }
                return logger.error(
                    "a group is not hosted any more",
                    metadata: ["group": "\(group.channel.group)", "reason": "\(error)"])
            }
        }
    }
}
