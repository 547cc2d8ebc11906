/// A member's answer to a client's request, with its place in the group's order.
@Wire
package struct ClientAnswer: Sendable, Hashable, Codable {
    /// The group's version at the request's position; 0 if the request was not ordered.
    package let version: UInt64
    /// The history in which the version counts; nil unless the request concerns the session itself.
    package let history: HistoryID?
    package let outcome: EncodedOutcome

    package init(version: UInt64, history: HistoryID? = nil, outcome: EncodedOutcome) {
        self.version = version
        self.history = history
        self.outcome = outcome
    }
}
