import Lockstep
import LockstepServing
import LockstepStreams
import NIOCore

/// One client. Its requests are answered one after the other, as in Kafka.
///
/// A failure of the cluster closes the connection. Every client then asks another broker, and an idempotent producer can repeat its
/// batches there, whether they were stored or not.
final class Session {
    private enum Login {
        case awaitsMechanism
        /// After version 0 of the handshake, the credentials come without the header of a request.
        case awaitsCredentials(isBare: Bool)
        case done(user: String)
        /// The connection ends after the response.
        case failed
    }

    /// The error that ends a connection after its last response.
    private struct CloseConnection: Error {}

    /// The most bytes of a request. It leaves room for four batches of the greatest size.
    private static let requestBytesMax = 64 << 20
    /// The most bytes of a request before the login, so that a client without the password cannot fill the node's memory.
    private static let loginBytesMax = 16 << 10
    /// The number of requests after which the other clients get their turn. Some requests are answered without any suspension.
    private static let requestsPerTurn = 64
    /// The value of `acks` with which a client expects no response.
    private static let noAcks = 0
    /// The only SASL mechanism.
    private static let plainMechanism = "PLAIN"

    let connection: Connection
    let broker: Broker
    private var login = Login.awaitsMechanism
    /// The header of the request that is being answered.
    private(set) var header = Request.Header()
    /// Nil before the first request.
    private(set) var ticket: ConnectionTicket?
    /// The group that has refused this client as a member, until the client joins again.
    var lostGroup: String?
    /// The transactional ID of the last batch for which this client had the right to that ID.
    var ownTransactionalID: String?

    /// The names of the topics whose IDs this client has used. A number never gets another name.
    var topicNames: [Int: String] = [:]

    var streams: Streams { broker.streams }
    /// The memory of a large batch in the present response.
    var batchPermit: Connections.Permit?

    init(_ connection: Connection, _ broker: Broker) {
        self.connection = connection
        self.broker = broker
    }

    private var isAuthenticated: Bool { if case .done = login { true } else { false } }

    /// Serves the client until it leaves.
    func run() async {
        defer { connection.close() }
        // The closed connection is the error that the client gets.
        guard let needsNoLogin = try? await broker.authorizer.authenticate(DefaultUser.name, password: nil) else {
            return
        }
        if needsNoLogin { login = .done(user: DefaultUser.name) }
        let loginTimer = Broker.loop.eventLoop.scheduleTask(in: PortConfiguration.loginTimeout) {
            [channel = connection.channel] in
            channel.close(promise: nil)
        }
        defer { loginTimer.cancel() }
        var isRecognized = false
        while true {
            if isAuthenticated, !isRecognized {
                guard PortConfiguration.recognize(connection.channel) else { return }
                isRecognized = true
                loginTimer.cancel()
            }
            let bytesMax = isAuthenticated ? Self.requestBytesMax : Self.loginBytesMax
            var frames = await connection.receive(bytesMax: bytesMax)[...]
            guard !frames.isEmpty else { return }
            do {
                for answered in 1... {
                    try await answerFirst(of: &frames)
                    if frames.isEmpty { break }
                    if answered.isMultiple(of: Self.requestsPerTurn) {
                        await withUnsafeContinuation { turn in Broker.loop.afterReadingSockets { turn.resume() } }
                    }
                }
            } catch {
                // The closed connection is the error that the client gets.
                return
            }
        }
    }

    /// Answers the first of some requests, and removes the requests that it has answered.
    private func answerFirst(of frames: inout ArraySlice<[UInt8]>) async throws {
        guard connection.beginAnswer() else { throw CloseConnection() }
        defer { connection.endAnswer() }
        let frame = frames.removeFirst()
        if case .awaitsCredentials(isBare: true) = login {
            guard try await authenticate(frame) == nil else { throw CloseConnection() }
            // The answer is a frame of the length 0.
            return try await connection.send([[0, 0, 0, 0]])
        }
        let request = try Request(frame)
        header = request.header
        if ticket == nil { ticket = try await streams.newTicket() }
        guard let api = request.api else { return try await refuseVersion(of: request) }
        guard broker.isInContact, isAuthenticated || api.isAllowedBeforeLogin else { throw CloseConnection() }
        // A server that stops does not wait for such a request.
        if api.mayWaitLong { connection.endAnswer() }
        if api == .produce {
            try await answerProduce(request, followedBy: &frames)
        } else {
            try await answer(request, api)
        }
    }

    /// Answers a `Produce` together with those that follow it directly, so that their batches share one write to the disks.
    private func answerProduce(_ request: Request, followedBy frames: inout ArraySlice<[UInt8]>) async throws {
        var requests = [request]
        // A malformed request stays in `frames`, and fails when its turn comes.
        while let next = frames.first.flatMap({ try? Request($0) }), next.api == .produce {
            requests.append(next)
            frames.removeFirst()
        }
        let bodies: [ProduceRequest] = try requests.map { try $0.body() }
        var bytes: [UInt8] = []
        var staysOpen = true
        for (index, response) in try await produce(bodies).enumerated() {
            if bodies[index].acks != Self.noAcks {
                bytes += try requests[index].frame(for: response).joined()
            } else if response.responses.flatMap(\.partitionResponses).contains(where: { $0.errorCode != .none }) {
                // Only a closed connection can tell a client that expects no response.
                staysOpen = false
            }
        }
        if !bytes.isEmpty { try await connection.send([bytes]) }
        guard staysOpen else { throw CloseConnection() }
    }

    private func answer(_ request: Request, _ api: API) async throws {
        defer { batchPermit = nil }
        let response: any Message =
            switch api {
            case .produce: try await produce([request.body()])[0]
            case .fetch: try await fetch(request.body())
            case .listOffsets: try await listOffsets(request.body())
            case .deleteRecords: try await deleteRecords(request.body())
            case .metadata: try await metadata(request.body())
            case .describeCluster: try await describeCluster(request.body())
            case .createTopics: try await createTopics(request.body())
            case .createPartitions: try await createPartitions(request.body())
            case .deleteTopics: try await deleteTopics(request.body())
            case .describeLogDirs: try await describeLogDirs(request.body())
            case .describeConfigs: try await describeConfigs(request.body())
            case .alterConfigs: try await alterConfigs(request.body())
            case .incrementalAlterConfigs: try await incrementalAlterConfigs(request.body())
            case .findCoordinator: try await findCoordinator(request.body())
            case .joinGroup: try await joinGroup(request.body())
            case .syncGroup: try await syncGroup(request.body())
            case .heartbeat: try await heartbeat(request.body())
            case .leaveGroup: try await leaveGroup(request.body())
            case .consumerGroupHeartbeat: try await consumerGroupHeartbeat(request.body())
            case .consumerGroupDescribe: try await consumerGroupDescribe(request.body())
            case .shareGroupHeartbeat: shareGroupHeartbeat()
            case .describeGroups: try await describeGroups(request.body())
            case .listGroups: try await listGroups(request.body())
            case .deleteGroups: try await deleteGroups(request.body())
            case .offsetCommit: try await offsetCommit(request.body())
            case .offsetFetch: try await offsetFetch(request.body())
            case .offsetDelete: try await offsetDelete(request.body())
            case .initProducerID: try await initProducerID(request.body())
            case .addPartitionsToTxn: try await addPartitionsToTxn(request.body())
            case .addOffsetsToTxn: try await addOffsetsToTxn(request.body())
            case .txnOffsetCommit: try await txnOffsetCommit(request.body())
            case .endTxn: try await endTxn(request.body())
            case .describeTransactions: try await describeTransactions(request.body())
            case .listTransactions: try await listTransactions(request.body())
            case .describeProducers: try await describeProducers(request.body())
            case .writeTxnMarkers: try await writeTxnMarkers(request.body())
            case .describeAcls: try describeAcls(request.body())
            case .apiVersions: try apiVersions(request.body())
            case .saslHandshake: try saslHandshake(request.body())
            case .saslAuthenticate: try await saslAuthenticate(request.body())
            }
        try await connection.send(request.frame(for: response))
        if case .failed = login { throw CloseConnection() }
    }

    /// Runs a call of the streams, and returns the errors that a client can handle. Throws the failures of the cluster.
    func attempt<Value>(_ call: () async throws -> Value) async throws -> Result<Value, Refusal> {
        do {
            return .success(try await call())
        } catch {
            guard let refusal = Refusal(error) else { throw error }
            return .failure(refusal)
        }
    }

    // MARK: - Versions

    private func apiVersions(_ request: APIVersionsRequest, errorCode: ErrorCode = .none) -> APIVersionsResponse {
        .init(
            errorCode: errorCode,
            apiKeys: API.allCases.map {
                .init(apiKey: $0.rawValue, minVersion: $0.firstListedVersion, maxVersion: $0.versions.upperBound)
            })
    }

    /// Answers in the form of `ApiVersions` 0, the only form that needs no knowledge of the request.
    private func refuseVersion(of request: Request) async throws {
        try await connection.send(request.frame(for: apiVersions(.init(), errorCode: .unsupportedVersion)))
        guard header.requestAPIKey == API.apiVersions.rawValue else { throw CloseConnection() }
    }

    // MARK: - Users

    func allows(_ access: KafkaAccess) -> Bool {
        if case .done(let user) = login { broker.authorizer.allows(access, for: user) } else { false }
    }

    /// Returns true if the user has any right to a topic, and so may see its name, its partitions and its settings.
    func maySee(_ topic: String) -> Bool {
        allows(.read(topic: topic)) || allows(.write(topic: topic)) || allows(.manage(topic: topic))
    }

    func check(_ access: KafkaAccess) throws(Refusal) {
        guard allows(access) else { throw access.refusal }
    }

    private func describeAcls(_ request: DescribeAclsRequest) -> DescribeAclsResponse {
        .init(
            errorCode: .securityDisabled,
            errorMessage: "The rights are those of the store's users. Run ACL LIST on the Redis port.")
    }

    private func saslHandshake(_ request: SaslHandshakeRequest) -> SaslHandshakeResponse {
        let isSupported = request.mechanism == Self.plainMechanism
        login = isSupported ? .awaitsCredentials(isBare: header.requestAPIVersion == 0) : .failed
        return .init(errorCode: isSupported ? .none : .unsupportedSaslMechanism, mechanisms: [Self.plainMechanism])
    }

    private func saslAuthenticate(_ request: SaslAuthenticateRequest) async throws -> SaslAuthenticateResponse {
        let refusal = try await authenticate(request.authBytes)
        return .init(errorCode: refusal?.code ?? .none, errorMessage: refusal?.message)
    }

    /// Checks a message of the mechanism PLAIN (RFC 4616): `authzid`, `authcid` and `passwd`, separated by zeros.
    private func authenticate(_ message: [UInt8]) async throws -> Refusal? {
        guard case .awaitsCredentials = exchange(&login, with: .failed) else {
            return Refusal(.illegalSaslState, "Send SaslHandshake first.")
        }
        let fields = message.split(separator: 0, maxSplits: 2, omittingEmptySubsequences: false)
        guard fields.count == 3, let authcid = String(validating: fields[1], as: UTF8.self),
            try await broker.authorizer.authenticate(authcid, password: Array(fields[2]))
        else {
            return Refusal(
                .saslAuthenticationFailed,
                "The user or the password is wrong. The store's password is that of the user \"default\".")
        }
        login = .done(user: authcid)
        return nil
    }
}
