import Lockstep

/// A connection of a Kafka client, with the coordinator's stamp from before its first response.
@Wire
package struct ConnectionTicket: Codable, Sendable {
    let id: UInt64
    let since: Int
}

/// The error for a request that may be older than a request that has run. Its connection must be closed.
struct StaleConnection: Error, Codable {}

/// Keeps a late request from acting on a later transaction, although Kafka's protocol does not number transactions.
///
/// The requests of one connection run in their order. Another connection may take over only if it was opened after the last request
/// that has run, because its requests are then later than that request.
@Wire
struct ConnectionFence: Codable, Sendable {
    private var connection: UInt64?
    private var lastRequest = 0

    mutating func admit(_ ticket: ConnectionTicket?, at stamp: Int) throws {
        guard let ticket else { return }
        guard ticket.id == connection || ticket.since >= lastRequest else { throw StaleConnection() }
        connection = ticket.id
        lastRequest = stamp
    }
}
