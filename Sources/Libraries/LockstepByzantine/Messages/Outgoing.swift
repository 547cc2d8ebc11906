import Lockstep

/// A message with its receivers.
@Wire
package struct Outgoing: Sendable, Codable {
    package let message: Message
    /// The index of the receiving party; nil for all other parties. An answer goes to its client.
    package let party: Int?

    package init(_ message: Message, to party: Int? = nil) {
        self.message = message
        self.party = party
    }
}
