/// A mirror's first message.
struct Greeting: Codable, Sendable {
    /// The ID of the mirror.
    let mirror: UInt64
    /// The mirrors that an operator has declared lost.
    let replaced: Set<UInt64>
    /// The number of times that the mirror's directory has been opened. It tells a late greeting from the present one.
    let session: UInt64
    /// The number of promotions that the cluster has had, as far as its members have told the mirror.
    let promotions: Int
}
