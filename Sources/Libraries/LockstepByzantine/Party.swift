import Lockstep
import LockstepNetwork
import Logging
import NIOCore
import NIOPosix

/// A party of a ``Committee``, as it runs on one node.
///
/// ```swift
/// let node = try await Node.join(NodeConfiguration(cluster: "bank-a", name: "a", expecting: 1, dataDirectory: "data"))
/// let party = try await Party(of: committee, key: key, on: node, listeningAt: "0.0.0.0:7600", running: Ledger())
/// try await node.run()
/// ```
///
/// Each party is a cluster of its own, with its own cluster key, and one node is enough. The party works until ``close()``, or until its node
/// leaves. Keep a reference to it meanwhile.
public final class Party<Machine: AgreedMachine>: Sendable {
    /// The progress of a party.
    public struct Progress: Sendable, Hashable {
        /// The party's view. It grows by one with each change of the leader.
        public let view: UInt64
        /// The name of the view's leader.
        public let leader: String
        /// The number of batches that have run.
        public let batches: UInt64
        /// True if an honest party had another machine at the last checkpoint. The first states or the programs differ then, or the
        /// machine is not deterministic.
        public let hasDiverged: Bool
    }

    /// A statement that this node has received from a party, with a valid signature.
    public struct Observation: Sendable {
        /// The name of the party that has signed the statement.
        public let signer: String
        /// The statement.
        public let statement: Statement
        /// The requests of a proposal; empty for other statements.
        public let requests: [Machine.Request]
    }

    /// The committee of the party.
    public let committee: Committee
    private let log: PartyLog.Handle
    private let first: Machine
    private let work: Task<Void, Never>

    /// Hosts the party on a node, and listens for the other parties and for clients. Every node of the party's cluster must do so.
    ///
    /// - Parameters:
    ///   - committee: The parties and the clients.
    ///   - key: The private key of one of the parties.
    ///   - node: A node with a data directory. The party's durable group has the name of the committee.
    ///   - address: The address at which this node listens. Messages are signed, and not encrypted.
    ///   - machine: The first state, which must be equal on all parties. Only the first start uses it.
    ///   - leaderTimeout: The time in which the leader must order a batch, at least two seconds. Raise it on all parties for slow links.
    ///   - observer: Gets the proposals and the votes that arrive. It must not block.
    /// - Throws: ``ByzantineError/Code/invalidConfiguration``, or the `LockstepError` of hosting a durable group.
    public init(
        of committee: Committee, key: PrivateKey, on node: Node, listeningAt address: NodeAddress,
        running machine: Machine, leaderTimeout: Duration = .seconds(2),
        observer: (@Sendable (Observation) -> Void)? = nil
    ) async throws {
        try committee.check()
        guard leaderTimeout >= .seconds(2) else {
            throw ByzantineError(
                .invalidConfiguration, "`leaderTimeout` is \(leaderTimeout); it must be at least 2 seconds.")
        }
        guard let index = committee.parties.firstIndex(where: { $0.key == key.publicKey }) else {
            throw ByzantineError(
                .invalidConfiguration,
                "No party of \"\(committee.name)\" has the key \(key.publicKey). Use a party's key.")
        }
        let agreement: Agreement
        do {
            agreement = try Agreement(machine)
            try agreement.restore(Executor(machine))
        } catch {
            throw ByzantineError(
                .invalidConfiguration, "The machine must decode from its own encoding, for checkpoints: \(error)")
        }
        let threads = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        do {
            let loop = threads.next()
            let (wakes, waker) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
            let gateway = try await loop.submit {
                let gateway = Gateway(committee, index: index, key: key, on: loop)
                gateway.wake = { waker.yield() }
                if let observer { gateway.observe = { Self.observation(of: $0, in: committee).map(observer) } }
                return NIOLoopBound(gateway, eventLoop: loop)
            }.get()
            try await Self.listen(at: address, for: gateway)
            var options = GroupOptions(durability: .everyMember)
            // A checkpoint encodes the whole machine. Changes are only the messages on their way to the gateway.
            options.execution = .dedicatedThread
            options.changesKept = 64
            let parameters = CommitteeParameters(committee)
            let log = try await node.host(GroupID(committee.name), options: options) {
                PartyLog(
                    agreement,
                    PartyContext(parameters, index: index, machine: machine, sign: Cryptography.signing(with: key)),
                    actorSystem: $0)
            }
            loop.execute { [logger = log.group.logger] in
                var reported: Set<PublicKey> = []
                gateway.value.refuse = { key in
                    guard reported.insert(key).inserted else { return }
                    logger?.warning(
                        "a caller has not proven its key; check that its committee has the same name, parties and addresses",
                        metadata: ["key": "\(key)"])
                }
            }
            self.committee = committee
            self.log = log
            first = machine
            work = Task {
                await PartyWork(
                    of: committee, leaderTimeout: leaderTimeout, node: node, log: log, gateway: gateway, wakes: wakes,
                    waker: waker
                ).run()
                // Both calls fail only if the threads have ended already.
                try? await loop.submit { gateway.value.close() }.get()
                try? await threads.shutdownGracefully()
            }
        } catch {
            // The caller needs the first error, and not that of the cleanup.
            try? await threads.shutdownGracefully()
            throw error
        }
    }

    deinit { work.cancel() }

    private static func listen(at address: NodeAddress, for gateway: NIOLoopBound<Gateway>) async throws {
        do {
            _ = try await ServerBootstrap(group: gateway.eventLoop).listen(at: address) {
                try Connection.prepare($0)
                try gateway.value.accept($0)
            }
        } catch {
            throw ByzantineError(
                .invalidConfiguration, "The party cannot listen at \(address): \(error). Choose another address.")
        }
    }

    private static func observation(of message: Message, in committee: Committee) -> Observation? {
        switch message {
        case .proposal(let signed, let batch):
            // The machine never runs a request that cannot be decoded, so the observation leaves it out.
            Observation(
                signer: committee.parties[signed.party].name, statement: signed.statement,
                requests: batch.compactMap { try? WireReader.value(in: $0.body) as Machine.Request })
        case .vote(let signed, _):
            Observation(signer: committee.parties[signed.party].name, statement: signed.statement, requests: [])
        default: nil
        }
    }

    /// The party's view, and the number of batches that it has run.
    public var progress: Progress {
        get async throws {
            let summary = try await log.summary()
            return Progress(
                view: summary.view, leader: committee.leader(of: summary.view), batches: summary.executed,
                hasDiverged: summary.hasDiverged)
        }
    }

    /// The evidence that the party keeps: one piece against each party that is known to have lied. Parties pass evidence on to each other.
    public var evidence: [Evidence] { get async throws { try await log.summary().evidence } }

    /// A copy of the party's machine. It has only requests that are decided, and may lack the latest of them.
    public var machine: Machine { get async throws { try first.decoding(await log.encodedMachine()) } }

    /// Ends the connections, and frees the port. The node still hosts the party's group.
    public func close() async {
        work.cancel()
        await work.value
    }
}
