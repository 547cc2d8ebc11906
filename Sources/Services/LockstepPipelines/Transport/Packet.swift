/// A message with its values.
struct Packet: Sendable {
    let message: Message
    var values: [Value]

    init(_ message: Message, _ values: [Value] = []) {
        self.message = message
        self.values = values
    }
}

/// The number of a connection.
typealias Peer = UInt64
