import CLockstep
import Glibc

/// An order to a node, from a process of the same user on its host.
package enum NodeOrder: Codable, Sendable {
    /// Take members for dead: see ``Membership/forget(_:)``.
    case forget([String])
    /// Let a durable group go on without the holders that it waits for.
    case acceptLoss(group: String)

    /// The time that both ends have for an order and its answer.
    static let patience = Duration.seconds(5)
    /// Between two looks at a connection.
    private static let pause = Duration.milliseconds(5)

    private struct Answer: Codable {
        /// Nil if the order was carried out.
        let refusal: String?
    }

    // MARK: - At the node

    /// Receives an order, carries it out, and answers. Anything else than an order ends the connection.
    static func serve(_ socket: LocalSocket, _ body: (NodeOrder) async throws -> Void) async {
        guard let bytes = await receive(from: socket), let order: NodeOrder = try? WireReader.value(in: bytes) else {
            return
        }
        var refusal: String?
        do {
            try await body(order)
        } catch {
            refusal = (error as? LockstepError)?.message ?? "\(error)"
        }
        if let bytes = try? WireWriter.bytes(of: Answer(refusal: refusal)) {
            await StatusMessage.send(bytes, to: socket)
        }
    }

    private static func receive(from socket: LocalSocket) async -> [UInt8]? {
        let deadline = patience.deadline
        while true {
            switch socket.receive() {
            case .message(let bytes, _): return bytes
            case .nothing where now() < deadline: guard (try? await sleep(for: pause)) != nil else { return nil }
            case .nothing, .tooLong, .closed: return nil
            }
        }
    }

    // MARK: - At the other process

    /// Tells a node of this host and user; it blocks until the node has answered.
    ///
    /// - Throws: ``LockstepError``: ``LockstepError/Code/noAnswer``, or the reason of the node with
    ///   ``LockstepError/Code/invalidConfiguration``.
    package func give(to node: StatusAddress) throws(LockstepError) {
        let answer: Answer
        do {
            answer = try WireReader.value(in: StatusMessage.ask(try WireWriter.bytes(of: self), at: node.orders))
        } catch {
            throw StatusMessage.noAnswer(of: node, error)
        }
        if let refusal = answer.refusal { throw LockstepError(.invalidConfiguration, refusal) }
    }
}
