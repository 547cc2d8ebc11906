/// A member's answer to a client's request, with its place in the group's order.
@Wire
package struct ClientAnswer: Sendable, Hashable, Codable {
    /// The group's version at the request's position; 0 if the request was not ordered.
    let version: UInt64
    let outcome: EncodedOutcome
}
