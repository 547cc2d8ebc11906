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
    private struct Dismissal: Error {}

    let connection: Connection
    let broker: Broker
    private var login: Login
    /// The group that has refused this client as a member, until the client joins again.
    var lostGroup: String?

    var log: StreamLog.Handle { broker.streams.log }

    init(_ connection: Connection, _ broker: Broker) {
        self.connection = connection
        self.broker = broker
        login = broker.configuration.password == nil ? .done : .awaitsMechanism
    }

    private var isAuthenticated: Bool { if case .done = login { true } else { false } }

    /// Serves the client until it leaves.
    func run() async {
        defer { connection.close() }
        let alarm = Broker.loop.eventLoop.scheduleTask(in: PortConfiguration.loginTimeout) {
            [channel = connection.channel] in
            channel.close(promise: nil)
        }
        while true {
            if isAuthenticated { alarm.cancel() }
            var frames = await connection.receive(bytesMax: isAuthenticated ? 64 << 20 : 16 << 10)[...]
            do {
                guard !frames.isEmpty else { return }
                while !frames.isEmpty { try await answerFirst(of: &frames) }
            } catch {
                // The closed connection is the error that the client gets.
                return
            }
        }
    }

    private func answerFirst(of frames: inout ArraySlice<[UInt8]>) async throws {
        guard connection.beginAnswer() else { throw Dismissal() }
        defer { connection.endAnswer() }
        let frame = frames.removeFirst()
        if case .awaitsCredentials(isBare: true) = login {
            guard authenticate(frame) == nil else { throw Dismissal() }
            return try await connection.send([0, 0, 0, 0])
        }
        let request = try Request(frame)
        guard let api = request.api, request.isSupported else { return try await refuseVersion(of: request) }
        guard broker.isInContact, isAuthenticated || [.apiVersions, .saslHandshake, .saslAuthenticate].contains(api)
        else { throw Dismissal() }
        // These requests may wait long, and a client repeats them at another broker without harm, so a stop does not wait for them.
        if api == .fetch || api == .joinGroup || api == .syncGroup { connection.endAnswer() }
        guard api == .produce else { return try await answer(request, api) }
        // The batches of a pipeline share one write to the disks.
        var requests = [request]
        // A malformed request stays in `frames`, and fails when its turn comes.
        while let next = frames.first.flatMap({ try? Request($0) }), next.api == .produce, next.isSupported {
            requests.append(next)
            frames.removeFirst()
        }
        let staysOpen = try await produce(requests)
        if case let bytes = requests.flatMap(\.response), !bytes.isEmpty { try await connection.send(bytes) }
        guard staysOpen else { throw Dismissal() }
    }

    private func answer(_ request: Request, _ api: API) async throws {
        var staysOpen = true
        switch api {
        case .produce: break
        case .fetch: try await fetch(request)
        case .listOffsets: try await listOffsets(request)
        case .deleteRecords: try await deleteRecords(request)
        case .initProducerID: try await initProducer(request)
        case .metadata: try await describeCluster(request)
        case .createTopics: try await createTopics(request)
        case .deleteTopics: try await deleteTopics(request)
        case .describeConfigs: try await describeConfigs(request)
        case .incrementalAlterConfigs: try await alterConfigs(request)
        case .findCoordinator: try await findCoordinator(request)
        case .joinGroup: try await joinGroup(request)
        case .syncGroup: try await syncGroup(request)
        case .heartbeat: try await heartbeat(request)
        case .leaveGroup: try await leaveGroup(request)
        case .offsetCommit: try await commitOffsets(request)
        case .offsetFetch: try await fetchOffsets(request)
        case .describeGroups: try await describeGroups(request)
        case .listGroups: try await listGroups(request)
        case .deleteGroups: try await deleteGroups(request)
        case .apiVersions:
            listVersions(request, refusal: nil)
            request.writeThrottle(since: 1)
        case .saslHandshake: staysOpen = try beginLogin(request)
        case .saslAuthenticate: staysOpen = try finishLogin(request)
        }
        try await connection.send(request.response)
        guard staysOpen else { throw Dismissal() }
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
        request.output.code(refusal)
        request.output.array(API.allCases) { output, api in
            for number in [api.rawValue, api.firstListedVersion, api.versions.upperBound] { output.int16(number) }
        }
    }

    /// Answers in the form of `ApiVersions` 0, the only form that needs no knowledge of the request.
    private func refuseVersion(of request: Request) async throws {
        listVersions(request, refusal: Refusal(.unsupportedVersion, ""))
        try await connection.send(request.response)
        guard request.api == .apiVersions else { throw Dismissal() }
    }

    // MARK: - SASL

    private func beginLogin(_ request: Request) throws -> Bool {
        let isPlain = try request.input.string() == "PLAIN"
        if isPlain { login = .awaitsCredentials(isBare: request.version == 0) }
        request.output.code(isPlain ? nil : Refusal(.unsupportedSaslMechanism, ""))
        request.output.array(["PLAIN"]) { $0.string($1) }
        return isPlain
    }

    private func finishLogin(_ request: Request) throws -> Bool {
        let refusal = authenticate(try request.input.bytes())
        request.output.code(refusal)
        request.output.string(refusal?.message)
        request.output.bytes([])
        if request.version >= 1 { request.output.int64(0) }
        return refusal == nil
    }

    /// Checks the credentials of RFC 4616: an identity, a user and a password, separated by zeros.
    private func authenticate(_ credentials: [UInt8]) -> Refusal? {
        guard case .awaitsCredentials = login else { return Refusal(.illegalSaslState, "Send SaslHandshake first.") }
        let parts = credentials.split(separator: 0, maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, broker.configuration.accepts(password: parts[2]), parts[1].elementsEqual("default".utf8)
        else {
            return Refusal(
                .saslAuthenticationFailed, "The user or the password is wrong. The only user is \"default\".")
        }
        login = .done
        return nil
    }
}

extension Result {
    var value: Success? { if case .success(let value) = self { value } else { nil } }

    var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
}
