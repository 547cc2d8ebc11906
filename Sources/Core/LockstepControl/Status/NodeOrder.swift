import CLockstep
import Glibc

/// An order to a node, from a process of the same user on its host.
package enum NodeOrder: Codable, Sendable {
    /// Treat members as dead: see ``Membership/forget(_:)``.
    case forget([String])
    /// Let a durable group go on without the holders that it waits for.
    case acceptLoss(group: String)
    /// Hand over and leave. Without force, the node refuses if that would harm a group.
    case drain(isForced: Bool)
    /// Tell another member to leave at once, on the same condition.
    case remove(String, isForced: Bool)
    /// Change nothing, and answer with the members.
    case listMembers
    /// Delete a group on all members: see ``Node/delete(_:)``.
    case delete(group: String)
    /// Choose the replica to keep: see ``Node/keepReplica(of:on:)``.
    case keep(group: String, member: String)

    /// The time that both ends have for an order and its answer.
    package static let timeout = Duration.seconds(5)
    /// The pause between two attempts to read a connection.
    private static let pause = Duration.milliseconds(5)

    private struct Answer: Codable {
        /// Nil if the order was carried out.
        let refusal: String?
        let members: [String: UInt64]?
    }

    // MARK: - At the node

    /// Receives an order, carries it out, and answers. Anything other than an order ends the connection.
    package static func serve(_ socket: LocalSocket, _ body: (NodeOrder) async throws -> ClusterView) async {
        // Without an answer, the command reports `noAnswer`.
        guard let bytes = await receive(from: socket), let order: NodeOrder = try? WireReader.value(in: bytes) else {
            return
        }
        var refusal: String?
        var members: [String: UInt64]?
        do {
            members = try await body(order).members.reduce(into: [String: UInt64]()) { $0[$1.name] = $1.incarnation }
        } catch {
            refusal = (error as? LockstepError)?.message ?? "\(error)"
        }
        await StatusMessage.send(WireWriter.bytes(ofPlain: Answer(refusal: refusal, members: members)), to: socket)
    }

    private static func receive(from socket: LocalSocket) async -> [UInt8]? {
        let deadline = timeout.deadline
        while true {
            switch socket.receive() {
            case .message(let bytes, _): return bytes
            case .nothing where now() < deadline: guard await sleepUnlessCancelled(for: pause) else { return nil }
            case .nothing, .tooLong, .closed: return nil
            }
        }
    }

    // MARK: - At the other process

    /// Sends the order to a node of this host and user, and blocks until the node has answered.
    ///
    /// - Returns: The incarnation of each member by its name, in the view in which the order arrived.
    /// - Throws: ``LockstepError``: ``LockstepError/Code/noAnswer``, or the reason of the node with
    ///   ``LockstepError/Code/invalidConfiguration``.
    @discardableResult
    package func give(to node: StatusAddress) throws(LockstepError) -> [String: UInt64] {
        let answer: Answer
        do {
            answer = try WireReader.value(in: StatusMessage.ask(try WireWriter.bytes(of: self), at: node.orders))
        } catch {
            throw StatusMessage.noAnswer(of: node, error)
        }
        if let refusal = answer.refusal { throw LockstepError(.invalidConfiguration, refusal) }
        return answer.members ?? [:]
    }
}
