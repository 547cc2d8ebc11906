import Glibc
import LockstepNetwork
import Logging

extension NodeOrder {
    /// Sends the order to the member at an address, with an operator's credentials, and blocks until that member has answered.
    ///
    /// - Throws: `noAnswer`, or the reason of the member with `invalidConfiguration`.
    package func give(to address: NodeAddress, as client: ClientConfiguration, logger: Logger) throws -> Answer {
        let caller = try StreamCaller(
            client.security, of: NodeIdentity(cluster: client.cluster, name: client.name), logger: logger)
        let handshake = Handshake(
            as: .caller, at: ClientAddress.remote(in: client.cluster), key: try client.key.loadForClient())
        let socket = try caller.connect(to: address, for: .clients)
        let connection = Connection<ClientMessage>(socket, handshake)
        let deadline = Self.timeout.deadline
        receiving: while now() < deadline {
            switch connection.receive() {
            case .nothing:
                var polled = [socket.polled(forRoom: false)]
                pollDescriptors(&polled, until: deadline)
            case .proven:
                _ = connection.send(.hello(cluster: client.cluster, name: client.name)) && connection.send(.order(self))
            case .message(.orderAnswer(let answer), _):
                return try answer.checked()
            case .message(.reject(_, let sentence), _):
                throw LockstepError(.invalidConfiguration, sentence)
            case .message:
                continue
            case .end(.otherKey):
                throw LockstepError(
                    .invalidConfiguration,
                    "The member at \(address) has another key. Use credentials of its present cluster key.")
            case .end:
                break receiving
            }
        }
        throw LockstepError(
            .noAnswer,
            socket.problem
                ?? "The member at \(address) has not answered. Check that it runs this release, and try again.")
    }
}
