import Lockstep

/// The offsets among which the batches of a producer are aborted.
@Wire
package struct AbortedTransaction: Codable, Sendable {
    package let producer: Int
    package let firstOffset: Int
    let markerOffset: Int
    /// The partition's stable end after the marker. No transaction with a later marker begins before that offset.
    let stableEnd: Int
}
