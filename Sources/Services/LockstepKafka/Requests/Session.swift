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
        case done
    }

    /// The error that ends a connection after its last response.
    private struct CloseConnection: Error {}

    /// The most bytes of a request. It leaves room for four batches of the greatest size.
    private static let requestBytesMax = 64 << 20
    /// The most bytes of a request before the login, so that a client without the password cannot fill the node's memory.
    private static let loginBytesMax = 16 << 10
    /// The number of requests after which the other clients get their turn. Some requests are answered without any suspension.
    private static let requestsPerTurn = 64
    /// The only SASL mechanism.
    private static let plainMechanism = "PLAIN"

    let connection: Connection
    let broker: Broker
    private var login: Login
    /// The group that has refused this client as a member, until the client joins again.
    var lostGroup: String?

    var log: StreamLog.Handle { broker.streams.log.reading(.leased) }
    /// The memory of a large batch in the present response.
    var batchPermit: Connections.Permit?

    init(_ connection: Connection, _ broker: Broker) {
        self.connection = connection
        self.broker = broker
        login = broker.configuration.password == nil ? .done : .awaitsMechanism
    }

    private var isAuthenticated: Bool { if case .done = login { true } else { false } }

    /// Serves the client until it leaves.
    func run() async {
        defer { connection.close() }
        let loginTimer = Broker.loop.eventLoop.scheduleTask(in: PortConfiguration.loginTimeout) {
            [channel = connection.channel] in
            channel.close(promise: nil)
        }
        while true {
            if isAuthenticated { loginTimer.cancel() }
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
            guard authenticate(frame) == nil else { throw CloseConnection() }
            // The answer is a frame of the length 0.
            return try await connection.send([0, 0, 0, 0])
        }
        let request = try Request(frame)
        guard let api = request.api, request.isSupported else { return try await refuseVersion(of: request) }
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
        while let next = frames.first.flatMap({ try? Request($0) }), next.api == .produce, next.isSupported {
            requests.append(next)
            frames.removeFirst()
        }
        let staysOpen = try await produce(requests)
        let responses = requests.flatMap(\.response)
        if !responses.isEmpty { try await connection.send(responses) }
        guard staysOpen else { throw CloseConnection() }
    }

    private func answer(_ request: Request, _ api: API) async throws {
        defer { batchPermit = nil }
        var staysOpen = true
        switch api {
        // `answerProduce` takes these requests.
        case .produce: break
        case .fetch: try await fetch(request)
        case .listOffsets: try await listOffsets(request)
        case .deleteRecords: try await deleteRecords(request)
        case .initProducerID: try await initProducerID(request)
        case .metadata: try await metadata(request)
        case .createTopics: try await createTopics(request)
        case .deleteTopics: try await deleteTopics(request)
        case .describeConfigs: try await describeConfigs(request)
        case .incrementalAlterConfigs: try await incrementalAlterConfigs(request)
        case .findCoordinator: try await findCoordinator(request)
        case .joinGroup: try await joinGroup(request)
        case .syncGroup: try await syncGroup(request)
        case .heartbeat: try await heartbeat(request)
        case .leaveGroup: try await leaveGroup(request)
        case .offsetCommit: try await offsetCommit(request)
        case .offsetFetch: try await offsetFetch(request)
        case .describeGroups: try await describeGroups(request)
        case .listGroups: try await listGroups(request)
        case .deleteGroups: try await deleteGroups(request)
        case .apiVersions:
            listVersions(request, refusal: nil)
            request.writeThrottleTime(since: 1)
        case .saslHandshake: staysOpen = try saslHandshake(request)
        case .saslAuthenticate: staysOpen = try saslAuthenticate(request)
        }
        try await connection.send(request.response)
        guard staysOpen else { throw CloseConnection() }
    }

    /// Runs a call of the log, and returns the errors that a client can handle. Throws the failures of the cluster.
    func attempt<Value>(_ call: () async throws -> Value) async throws -> Result<Value, Refusal> {
        do {
            return .success(try await call())
        } catch let error as StreamError {
            return .failure(Refusal(error))
        } catch let error as LockstepError where error.code == .overloaded {
            return .failure(Refusal(.storageError, error.message))
        } catch let refusal as Refusal {
            return .failure(refusal)
        }
    }

    // MARK: - Versions

    private func listVersions(_ request: Request, refusal: Refusal?) {
        request.output.errorCode(refusal)
        request.output.array(API.allCases) { output, api in
            output.int16(api.rawValue)  // api_key
            output.int16(api.firstListedVersion)  // min_version
            output.int16(api.versions.upperBound)  // max_version
        }
    }

    /// Answers in the form of `ApiVersions` 0, the only form that needs no knowledge of the request.
    private func refuseVersion(of request: Request) async throws {
        listVersions(request, refusal: Refusal(.unsupportedVersion, ""))
        try await connection.send(request.response)
        guard request.api == .apiVersions else { throw CloseConnection() }
    }

    // MARK: - SASL

    /// Returns false if the client has asked for an unknown mechanism.
    private func saslHandshake(_ request: Request) throws -> Bool {
        let mechanism = try request.input.string()
        let isSupported = mechanism == Self.plainMechanism
        if isSupported { login = .awaitsCredentials(isBare: request.version == 0) }
        request.output.errorCode(isSupported ? nil : Refusal(.unsupportedSaslMechanism, ""))
        request.output.array([Self.plainMechanism]) { $0.string($1) }  // mechanisms
        return isSupported
    }

    /// Returns false if the login has failed.
    private func saslAuthenticate(_ request: Request) throws -> Bool {
        let authBytes = try request.input.bytes()
        let refusal = authenticate(authBytes)
        request.output.errorCode(refusal)
        request.output.errorMessage(refusal)
        request.output.bytes([])  // auth_bytes
        // A lifetime of 0 says that the login never expires.
        if request.version >= 1 { request.output.int64(0) }  // session_lifetime_ms
        return refusal == nil
    }

    /// Checks a message of the mechanism PLAIN (RFC 4616): `authzid`, `authcid` and `passwd`, separated by zeros.
    private func authenticate(_ message: [UInt8]) -> Refusal? {
        guard case .awaitsCredentials = login else { return Refusal(.illegalSaslState, "Send SaslHandshake first.") }
        let failure = Refusal(
            .saslAuthenticationFailed, "The user or the password is wrong. The only user is \"default\".")
        let fields = message.split(separator: 0, maxSplits: 2, omittingEmptySubsequences: false)
        guard fields.count == 3 else { return failure }
        let authcid = fields[1]
        let passwd = fields[2]
        guard broker.configuration.accepts(password: passwd), authcid.elementsEqual("default".utf8) else {
            return failure
        }
        login = .done
        return nil
    }
}
