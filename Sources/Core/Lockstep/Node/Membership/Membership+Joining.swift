import LockstepFabric
import LockstepLog
import LockstepNetwork
import LockstepProtocol
import Logging

// Takes a node from the rendezvous into its first view.
extension Membership {
    /// Finds the other nodes, and forms the first view with them or is taken into theirs. Nothing is left open if it throws.
    ///
    /// - Parameter feed: The views of the node's earlier incarnations, if it had any.
    /// - Throws: ``Rendezvous/TryAgain`` if it has to be tried again, with new resources.
    static func join(
        _ configuration: NodeConfiguration, _ resources: NodeResources, feed: ViewFeed? = nil,
        founding: Founding = Founding(), deadline: JoinDeadline,
        logger: Logger
    ) async throws -> Membership {
        let inbox = MeshInbox()
        let rendezvous = try await meet(
            configuration, resources, inbox, founding, isRejoining: feed != nil, deadline: deadline.time, logger)
        let probation = Probation(pollers: resources.pollers, mesh: rendezvous.mesh)
        inbox.serve(probation)
        func start(_ me: MemberRecord, in view: MembershipView) throws -> Membership {
            try Membership(me, in: view, configuration, resources, rendezvous, inbox, feed: feed, logger: logger)
        }
        do {
            let membership: Membership
            switch rendezvous.outcome {
            case .founded(let rank, let nodes, let voters):
                let countsVoters = configuration.testHooks?.rules.contains(.voters) != false
                let view = MembershipView(
                    number: 1, members: nodes.enumerated().map { MemberRecord(Peer($0), $1) },
                    voters: countsVoters ? voters : nil)
                membership = try start(view.members[rank], in: view)
            case .candidate(_, let members):
                let candidacy = Candidacy(inbox: inbox, rendezvous: rendezvous, members: members, deadline: deadline)
                func report(_ reason: String?) {
                    var progress = JoinProgress(
                        present: members.map(\.name) + [configuration.name], expected: configuration.expecting,
                        missing: [])
                    progress.keptOut = reason
                    founding.report(progress)
                }
                try await candidacy.pass(probation, after: feed?.current.me.incarnation, logger: logger, report: report)
                let (me, view) = try await candidacy.begin()
                membership = try start(me, in: view)
                do {
                    try await candidacy.follow(view, as: membership, logger: logger, report: report)
                } catch {
                    await membership.failJoining(error)
                }
            }
            try await membership.joined.value(as: Void.self)
            return membership
        } catch {
            inbox.close()
            rendezvous.leave()
            throw error
        }
    }

    /// Begins the cluster's first view, in which every member has the empty catalogue.
    func found() throws {
        for member in machine.view.members where member != me {
            // The member has died while the view was formed.
            guard let peerMemory = inbox.memory(of: member.incarnation) else { throw Rendezvous.TryAgain() }
            connect(member, peerMemory)
        }
        try begin(machine.view, by: nil)
    }

    /// Makes the join throw an error, unless it has succeeded meanwhile.
    func failJoining(_ error: any Error) {
        guard !joined.isAnswered else { return }
        joined.fail(error)
        end(.left)
    }

    private static func meet(
        _ configuration: NodeConfiguration, _ resources: NodeResources, _ inbox: MeshInbox, _ founding: Founding,
        isRejoining: Bool, deadline: Int64,
        _ logger: Logger
    ) async throws -> Rendezvous {
        let region = resources.region
        var request = RendezvousRequest(
            cluster: configuration.cluster, name: configuration.name, expected: configuration.expecting,
            incarnation: .random(in: 1 ... .max), region: region, deadline: deadline,
            key: try configuration.key.load(), logger: logger
        )
        request.traits = configuration.traits(on: .own)
        request.founding = founding
        request.traits.hasRejoined = isRejoining
        request.traits.directory = resources.pollers.log?.store.manifest.identity
        request.leaseTerm = configuration.membershipSettings.grantTerm(forTimeout: 0)
        request.period = Discovery.period(for: configuration.failureTimeout)
        do {
            request.network = try await openNetwork(configuration, region, deadline: deadline, logger)
            request.traits.pollers = region.pollers
            request.traits.rdma = request.network?.rdma.device?.reach
            return try await Rendezvous.join(
                request, handler: inbox.note,
                waiting: { progress in
                    var metadata: Logger.Metadata = ["present": "\(progress.present)"]
                    if !progress.missing.isEmpty { metadata["missing"] = "\(progress.missing)" }
                    if !progress.missingSeeds.isEmpty { metadata["missing seeds"] = "\(progress.missingSeeds)" }
                    if !progress.withoutMajority.isEmpty {
                        metadata["without a majority"] = "\(progress.withoutMajority)"
                    }
                    if let obstacle = progress.obstacle { metadata["reason"] = "\(obstacle)" }
                    logger.info("waiting for nodes", metadata: metadata)
                    founding.report(progress)
                }
            )
        } catch let error as RendezvousError {
            throw LockstepError(error)
        }
    }

    private static func openNetwork(
        _ configuration: NodeConfiguration, _ region: SharedMemoryRegion, deadline: Int64, _ logger: Logger
    ) async throws -> NodeNetwork? {
        guard let security = configuration.fabric.security, let address = configuration.listen else { return nil }
        let rdma: RDMAUse
        do {
            rdma = try RDMAUse(configuration, own: region, logger: logger)
        } catch {
            throw LockstepError(error)
        }
        let own = NodeIdentity(cluster: configuration.cluster, name: configuration.name)
        var caller = try StreamCaller(security, of: own, logger: logger)
        caller.limits = StreamLimits(standstill: configuration.standstillLimit)
        caller.filter = configuration.testHooks?.connectionFilter
        let endpoint = try await StreamEndpoint.listen(at: address, caller, deadline: deadline, logger: logger)
        logger.info("listening", metadata: ["at": "\(endpoint.address)", "fabric": "\(configuration.fabric)"])
        return NodeNetwork(
            endpoint: endpoint, seeds: configuration.seeds, sharesMemory: configuration.fabric.sharesMemory,
            rdma: rdma)
    }
}
