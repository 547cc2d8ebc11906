import Glibc
import LockstepNetwork
import Logging

/// A command's connection with one member, for an order or a backup. Its methods block.
///
/// They throw `noAnswer`, or the reason of the member with `invalidConfiguration`.
package final class OperatorConnection {
    package enum Place: Hashable, CustomStringConvertible {
        /// A node of this host and user, by name.
        case local(String)
        case remote(NodeAddress)

        package var description: String {
            switch self {
            case .local(let node): "\"\(node)\""
            case .remote(let address): "at \(address)"
            }
        }
    }

    /// The name of the member.
    package private(set) var name = ""
    /// The members of its view.
    package private(set) var members: [ClusterView.Member] = []

    private let place: Place
    private let client: ClientConfiguration
    private let socket: any ControlSocket
    private let connection: Connection<ClientMessage>

    package init(to place: Place, as client: ClientConfiguration, logger: Logger) throws {
        self.place = place
        self.client = client
        let signedAddress: String
        switch place {
        case .local(let node):
            signedAddress = ClientAddress(cluster: client.cluster, node: node).text
            guard case .success(let local) = LocalSocket.connect(to: signedAddress), try local.peer().user == getuid()
            else {
                throw Self.silence(of: place)
            }
            socket = local
        case .remote(let address):
            signedAddress = ClientAddress.remote(in: client.cluster)
            let caller = try StreamCaller(
                client.security, of: NodeIdentity(cluster: client.cluster, name: client.name), logger: logger)
            socket = try caller.connect(to: address, for: .clients)
        }
        connection = Connection(socket, Handshake(as: .caller, at: signedAddress, key: try client.key.loadForClient()))
        guard case .members(_, let speaker, _, _, let nodes) = try receive(by: AdminCommand.timeout.deadline) else {
            throw Self.silence(of: place)
        }
        members = nodes.enumerated().map { ClusterView.Member($1, rank: $0) }
        name = members.first { $0.incarnation == speaker }?.name ?? ""
    }

    package func give(_ order: AdminCommand) throws -> AdminCommand.Answer {
        try send(.order(order))
        let deadline = AdminCommand.timeout.deadline
        while true {
            if case .orderAnswer(let answer) = try receive(by: deadline) { return try answer.checked() }
        }
    }

    /// After an error, the connection must not be used again.
    package func ask(_ request: BackupRequest, within timeout: Duration) throws -> BackupReply {
        try send(.backup(request))
        let deadline = timeout.deadline
        while true {
            if case .backupReply(let reply) = try receive(by: deadline) { return reply }
        }
    }

    /// Keeps the connection from ending because of its silence.
    package func ping() throws {
        try send(.ping)
        _ = try receive(by: AdminCommand.timeout.deadline)
    }

    private func send(_ message: ClientMessage) throws {
        guard !connection.send(message) else { return }
        // The member may have given a reason.
        let deadline = AdminCommand.timeout.deadline
        while true { _ = try receive(by: deadline) }
    }

    private func receive(by deadline: Int64) throws -> ClientMessage {
        receiving: while now() < deadline {
            switch connection.receive() {
            case .nothing:
                var polled = [socket.polled(forRoom: false)]
                pollDescriptors(&polled, until: deadline)
            case .proven:
                try send(.hello(cluster: client.cluster, name: client.name))
            case .message(.reject(let code, let sentence), _):
                throw LockstepError(code == .refused ? .noAnswer : .invalidConfiguration, sentence)
            case .message(let message, _):
                return message
            case .end(.otherKey):
                throw LockstepError(
                    .invalidConfiguration,
                    "The member \(place) has another key. Use credentials of its present cluster key.")
            case .end:
                break receiving
            }
        }
        throw socket.problem.map { LockstepError(.noAnswer, $0) } ?? Self.silence(of: place)
    }

    private static func silence(of place: Place) -> LockstepError {
        LockstepError(
            .noAnswer, "The member \(place) has not answered. Check that it runs this release, and try again.")
    }
}
