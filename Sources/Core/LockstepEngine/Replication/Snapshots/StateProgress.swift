/// The progress of a replica in getting its state.
package struct StateProgress {
    /// The incarnation of the member that was asked last.
    let source: UInt64
    /// The time at which the search began, on the monotonic clock.
    let began: Int64
    /// The number of encoded bytes received.
    let bytes: Int
    /// The fraction of the state that was received.
    let fraction: Double
}
