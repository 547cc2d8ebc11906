/// How a replica comes to its state.
struct StateProgress {
    /// The incarnation of the member that was asked last.
    let source: UInt64
    /// When the search began, on the monotonic clock.
    let began: Int64
    /// The number of encoded bytes received.
    let bytes: Int
    /// How much of the whole that is.
    let fraction: Double
}
