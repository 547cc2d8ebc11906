/// The state machine of a caller, a worker or a launcher. It does no input or output, so a simulation can run it.
protocol ClientRole: Sendable {
    /// The first message on each connection.
    var hello: Hello { get }
    /// The packets for the dispatcher that has last welcomed this client.
    var outbox: [Packet] { get set }
    /// True if a waiting thread has something to take: answers, a batch or orders.
    var hasNews: Bool { get }

    /// Handles a message of the dispatcher. The first message on a connection is `welcome`.
    mutating func receive(_ packet: Packet, at time: Int64)
    /// Returns a further packet, now that the connection has sent all earlier packets.
    mutating func takeDeferredPacket(at time: Int64) -> Packet?
    /// Notes that the connection has ended.
    mutating func disconnect()
    /// Does the periodic work, every ``Pace/tickNanoseconds``.
    ///
    /// - Parameter problem: The reason why no dispatcher serves the client, in sentences; nil while a dispatcher does.
    mutating func tick(at time: Int64, problem: String?)
}

extension ClientRole {
    func takeDeferredPacket(at time: Int64) -> Packet? { nil }
}
