/// A request whose turn has come.
struct Grant: Sendable {
    let ticket: Ticket
    let token: UInt64
    /// The value of ``Scopes/exclusionCount`` before the request was sent.
    let exclusionCount: Int
}
