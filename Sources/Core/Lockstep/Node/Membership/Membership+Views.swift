import LockstepFabric
import LockstepProtocol
import Logging
import Synchronization

// Carries out the decisions of the machine.
extension Membership {
    func perform(_ effect: MembershipEffect) {
        switch effect {
        case .push(let ranges, let peers): push(ranges, to: peers)
        case .wedge(let view):
            // A view must begin before it ends, also if one of its members was not reached.
            if let pending { begin(pending) }
            resources.pollers.wedge(view: view) { report in self.tell { $0.machine.noteWedged(report) } }
        case .install(let installation): install(installation)
        case .formed(let view): logger.debug("every member has the view", metadata: ["view": "\(view)"])
        case .excluded(let exclusion):
            // A sleeping member would otherwise read this node's last words only with its next heartbeat.
            fabric.notify(machine.view.peers, of: Doorbell.all) { true }
            end(exclusion)
        case .majority(let isHeard): noteMajority(isHeard)
        case .suspects(let peers):
            log(.info, "members are not heard", naming: peers)
            // The leader may be waiting until all members agree on the suspects.
            if !peers.isEmpty { fabric.notify(machine.view.peers, of: Doorbell.all) { true } }
        case .awaits(let peers):
            log(
                .warning,
                """
                no view begins before a member is heard again that alone has the state of a group. Resume its process or repair \
                the network. Between hosts the other groups continue in a new cluster after some seconds
                """, naming: peers)
        }
    }

    private func push(_ ranges: [Range<Int>], to peers: PeerSet) {
        for range in ranges { fabric.push(range, to: peers) }
        // A heartbeat wakes no peer: a sleeping peer reads it soon enough.
        guard ranges.contains(where: { $0 != resources.layout.pulse }) else { return fabric.flush(peers) }
        fabric.notify(peers, of: Doorbell.all) { true }
    }

    private func log(_ level: Logger.Level, _ message: Logger.Message, naming peers: PeerSet) {
        let names = peers.compactMap { places[$0]?.name }.sorted()
        if !names.isEmpty {
            logger.log(level: level, message, metadata: ["members": "\(names.joined(separator: ", "))"])
        }
    }

    /// The incarnations of the members of the view that are dead or silent.
    var silentMembers: Set<UInt64> {
        guard ending == nil else { return [] }
        let suspects = machine.suspects
        return Set(machine.view.members.filter { suspects.contains($0.peer) }.map(\.incarnation))
    }

    private func noteMajority(_ isHeard: Bool) {
        majority.continuation.yield(isHeard)
        asking.take()?.cancel()
        rendezvous.seeds?.tell(.majority(isHeard))
        guard !isHeard else { return logger.notice("a majority of the voters is heard again") }
        logger.error(
            """
            less than a majority of the voters is heard: nothing new is delivered until that changes. \(OutageAdvice.text)
            """)
        resources.pollers.run { $0.failInFlight(.noMajority) }
        asking = Task { try await askForLaterViews() }
    }

    // MARK: - Installing

    /// Begins a decided view as soon as the memory of all its members is here.
    func install(_ installation: Installation) {
        let missing = installation.view.members.filter { $0 != me && peerMemories[$0.incarnation] == nil }
        guard !missing.isEmpty else { return begin(installation) }
        pending = installation
        for member in missing {
            if let memory = inbox.memory(of: member.incarnation) {
                tell { $0.connect(member, memory) }
            } else if let node = try? member.node {
                // A malformed record has no address, so its member counts as unreachable.
                rendezvous.mesh.connect(to: node)
            }
        }
    }

    private func begin(_ installation: Installation) {
        pending = nil
        do {
            try begin(installation.view, by: installation)
            releaseDeparted(after: installation)
        } catch {
            failJoining(error)
            end(.replaced(view: installation.view.number + 1))
        }
    }

    /// Hands a view to the pollers. The cluster's first view has no installation.
    func begin(_ next: MembershipView, by installation: Installation?) throws {
        let view = try ClusterView(next, me: me, change: installation.map(ClusterView.Change.init))
        let memories = try next.members.filter { $0 != me }.reduce(into: [Peer: any PeerMemory]()) { memories, member in
            memories[member.peer] =
                try peerMemories[member.incarnation] ?? UnreachedMemory(size: member.node.regionSize)
        }
        let members = Set(view.members.map(\.incarnation))
        feed.exclusions.withLock { [logger] in $0.note(view, logger: logger) }
        record(votersOf: next)
        exchange.keep(only: members)
        resources.calls.keep(only: members)
        if installed != nil, let installation {
            let connect = { @Sendable (fabric: any Fabric) in (fabric as? NodeFabric)?.connect(only: memories) ?? () }
            return resources.pollers.install(view, installation, connect: connect) { hasCatalogue in
                self.tell { $0.noteInstalled(next, hasCatalogue: hasCatalogue) }
                // On the poller, so that a caller that has a result of the view finds the view too.
                self.publish(view)
            }
        }
        let isFirst = installation == nil
        try startPollers(in: view, memories, hasCatalogue: isFirst)
        noteInstalled(next, hasCatalogue: isFirst)
        publish(view)
        logger.info("joined", metadata: ["view": "\(view)"])
        if isFirst { logger.info("the cluster begins, and groups in memory have only the state of surviving nodes") }
        if view.voters != nil, me.mayVote, !next.votes(me) {
            logger.notice("this node has no vote, because it is not among the voters; `lockstep admit` gives it one")
        }
        joined.succeed(())
    }

    private func startPollers(in view: ClusterView, _ memories: [Peer: any PeerMemory], hasCatalogue: Bool)
        throws(LockstepError)
    {
        let pollers = resources.pollers
        do {
            for poller in pollers.all {
                let fabric = NodeFabric(
                    own: resources.region, me: me.peer, memories: memories, channel: .poller(poller.index))
                try poller.start(on: fabric) { [self] poller, fabric in
                    let isFirst = poller === pollers.first
                    return PollerLoop(
                        poller: poller, fabric: fabric, view: view,
                        catalogue: isFirst
                            ? Catalogue(view: view, isWhole: hasCatalogue, poller: poller, logger: logger) : nil,
                        catalogueQueue: resources.catalogueQueue, others: isFirst ? pollers.others : [],
                        membership: self, bulk: isFirst ? pollers.bulk : nil, waitLimits: pollers.waitLimits
                    )
                }
            }
        } catch {
            // Some pollers may run already.
            pollers.run { $0.stop(because: error) }
            throw error
        }
    }

    private func noteInstalled(_ view: MembershipView, hasCatalogue: Bool) {
        installed = view
        if hasCatalogue { machine.noteInstalled(view.number) }
    }

    /// Publishes a view to joining nodes, and to the tasks of this node.
    private nonisolated func publish(_ view: ClusterView) {
        do {
            try rendezvous.setMembers(view.members.map { MeshNode($0) }, view: view.number, voters: view.voters)
        } catch {
            logger.error("newcomers cannot be answered", metadata: ["error": "\(error)"])
        }
        logger.debug("a view begins", metadata: ["view": "\(view)"])
        feed.publish(view)
    }
}

// MARK: - Requests of the pollers

extension Membership: MembershipPort {
    package nonisolated func requestView(in view: UInt64) { tell { $0.machine.noteChangeWanted(in: view) } }

    package nonisolated func noteCatalogue(in view: UInt64) { tell { $0.machine.noteInstalled(view) } }

    package nonisolated func requestState(
        of group: GroupID, from sources: [ClusterView.Member], groupIndex: Int, in view: UInt64
    ) {
        tell { $0.exchange.ask(sources, for: group, groupIndex: groupIndex, in: view) }
    }

    package nonisolated func transfer(to groupIndex: Int) -> StateProgress? { exchange.progress(of: groupIndex) }

    package nonisolated func noteRestored(group: Int, in view: UInt64) {
        tell { $0.machine.noteRestored(group: group, in: view) }
    }

    package nonisolated func noteLeaving(_ mayLeave: Bool) {
        tell {
            $0.isNeeded = !mayLeave
            $0.wantsToLeave = mayLeave
        }
    }

    package nonisolated func giveUp(_ error: LockstepError) {
        logger.critical("this node leaves", metadata: ["reason": "\(error.message)"])
        tell {
            $0.reasonToLeave = $0.reasonToLeave ?? error
            $0.wantsToLeave = true
        }
    }

    package nonisolated var callDeadline: Int64? { resources.calls.deadline }

    package nonisolated func expireCalls(at now: Int64) { resources.calls.expire(at: now) }

    package nonisolated func endCalls(because error: LockstepError) { resources.calls.end(because: error) }
}
