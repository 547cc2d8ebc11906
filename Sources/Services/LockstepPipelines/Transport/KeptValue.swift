import Lockstep

/// A reference to a result that a worker offers at its ``ResultServer``.
@Wire
package struct KeptValue: Sendable, Hashable, Codable {
    let server: ChannelAddress
    /// The number that the worker has given to the result.
    let number: UInt64
    /// The size of the result, in bytes.
    let count: Int

    // The keys are part of the protocol between releases.
    private enum CodingKeys: String, CodingKey { case server = "depot", number, count }
}
