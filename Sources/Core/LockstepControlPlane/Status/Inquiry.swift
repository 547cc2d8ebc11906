/// A question about a node, which changes nothing. A process of the node's host asks at a ``StatusAddress``, and an operator on another
/// host with an ``AdminCommand``.
package enum Inquiry: String, Codable, Hashable, Sendable, CaseIterable {
    /// The ``NodeStatus``.
    case status
    /// The ``NodeStatus`` with the hashes of the states.
    case hashes
    /// The problems that the node has found.
    case problems = "doctor"
    /// The status as JSON.
    case document = "json"

    /// Asks a node of this host and user, and blocks until there is an answer.
    ///
    /// - Throws: ``LockstepError/Code/noAnswer``, also if the node is of another release.
    package func ask<Answer: Decodable>(at node: StatusAddress) throws(LockstepError) -> Answer {
        do {
            return try WireReader.value(in: StatusMessage.ask(at: node.address(of: self)))
        } catch {
            throw StatusMessage.noAnswer(of: node, error)
        }
    }
}
