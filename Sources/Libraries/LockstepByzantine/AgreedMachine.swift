/// A deterministic state machine of which every party runs a copy.
///
/// ```swift
/// struct Ledger: AgreedMachine {
///     var entries: [String] = []
///
///     mutating func apply(_ entry: String, from client: PublicKey) -> Int {
///         entries.append(entry)
///         return entries.count
///     }
/// }
/// ```
///
/// The result of ``apply(_:from:)`` must depend only on the state and the arguments: not on the time, on random numbers, or on the order of
/// a `Dictionary` or a `Set`. The method must not trap for any request, because a client chooses the request, and all parties would trap.
public protocol AgreedMachine: Codable, Sendable {
    /// The type of the requests. An encoded request has at most 256 KiB.
    associatedtype Request: Codable & Sendable
    /// The type of the replies. An encoded reply has at most 256 KiB.
    associatedtype Reply: Codable & Sendable

    /// Runs a request that a client of the committee has signed, and returns the reply.
    mutating func apply(_ request: Request, from client: PublicKey) -> Reply
}
