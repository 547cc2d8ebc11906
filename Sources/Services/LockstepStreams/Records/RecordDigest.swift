import Lockstep

/// The hashes of a record's key and value, by which a repeated write is told from another record with the same ``WriteID``.
@Wire
struct RecordDigest: Codable, Sendable {
    /// The hash of the stored bytes. It may differ for equal values, because JSON has the members of a set in any order.
    private let ofBytes: UInt64
    /// The hash of the Swift value. It may differ for equal bytes, for example after an `Int` has become a `Double`.
    private let ofValue: UInt64

    init(of record: RawRecord, value: some Encodable) {
        let ofKey = StateHasher.digest { try $0.write(record.key) }
        ofBytes = StateHasher.digest(seed: ofKey) { try $0.write(record.value ?? []) }
        ofValue = StateHasher.digest(seed: ofKey) { try $0.write(value) }
    }

    /// Returns true if two records have the same key, and either the same bytes or the same value.
    func matches(_ other: Self) -> Bool { ofBytes == other.ofBytes || ofValue == other.ofValue }
}
