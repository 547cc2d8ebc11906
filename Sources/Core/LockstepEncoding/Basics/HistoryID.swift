/// The identity of one history of a group, as in ``UpdateContext/history``.
///
/// A history begins when a group is created, when it is restored from a backup, and when it recovers with accepted
/// loss. A group in memory is created in each new cluster. Versions may repeat from one history to the next, so a
/// version names an update only together with its history.
public struct HistoryID: Sendable, Hashable, Codable, CustomStringConvertible {
    package let value: UInt64

    package init(value: UInt64) { self.value = value }

    /// Decodes the identity from one number.
    public init(from decoder: any Decoder) throws { value = try decoder.singleValueContainer().decode(UInt64.self) }

    /// Encodes the identity as one number.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(value)
    }

    /// The identity as text, such as `3f2504e04f8941d3`.
    public var description: String { String(value, radix: 16) }
}
