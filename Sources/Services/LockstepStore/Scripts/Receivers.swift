import LockstepShards

/// The numbers of clients that receive the messages of channels, for the reply to `PUBLISH` in a script.
///
/// Only the nodes know the subscribers, and every replica must give a script the same reply. So the request carries these numbers.
@Wire
package enum Receivers: Codable, Sendable {
    /// The receivers of some channels, including those that have subscribed to a pattern.
    case ofChannels([Channel: Int])
    /// All subscriptions of the store.
    case ofAll(channels: [Channel: Int], patterns: [ByteString: Int])

    /// The channel of `PUBLISH` or of `SPUBLISH`.
    @Wire
    package struct Channel: Codable, Sendable, Hashable {
        package let name: ByteString
        package let isSharded: Bool

        package init(_ name: ByteString, isSharded: Bool) {
            self.name = name
            self.isSharded = isSharded
        }
    }

    /// The channels whose receivers have been counted one by one.
    package var listedChannels: [Channel] { if case .ofChannels(let counts) = self { Array(counts.keys) } else { [] } }

    /// Returns the number of receivers on a channel; nil if the node has not counted them.
    func count(on channel: Channel) -> Int? {
        switch self {
        case .ofChannels(let counts): return counts[channel]
        case .ofAll(let channels, let patterns):
            let matching = channel.isSharded ? [:] : patterns.filter { Glob($0.key).matches(channel.name) }
            return matching.values.reduce(channels[channel, default: 0], +)
        }
    }
}
