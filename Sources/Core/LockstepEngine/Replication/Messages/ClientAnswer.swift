/// A member's answer to a client's request, with its place in the group's order.
@Wire
package struct ClientAnswer: Sendable, Hashable, Codable {
    /// The group's version at the request's position; 0 if the request was not ordered.
    package let version: UInt64
    package let outcome: EncodedOutcome

    package init(version: UInt64, outcome: EncodedOutcome) {
        self.version = version
        self.outcome = outcome
    }
}
