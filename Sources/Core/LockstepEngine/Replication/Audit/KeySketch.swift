/// A summary of a collection in under a kilobyte, from which another replica finds one key at which the two differ.
///
/// It is an L0 sampler (Jowhari, Sağlam and Tardos, 2011). The cells of a row cover a half, a quarter, an eighth and so on of all keys, so
/// one cell probably has exactly one of the keys that differ. A cell has the sum of its elements' hashes h, and the sum of h × k for the
/// hashes k of their keys. Between two replicas, the second sums then differ by k times the difference of the first.
struct KeySketch: Codable, Sendable {
    /// The number of independent attempts to isolate a key.
    private static let rows = 3
    /// The number of cells in a row. Each cell covers half as many keys as the cell before it.
    private static let levels = 16

    private var sums = [UInt64](repeating: 0, count: rows * levels)
    private var products = [UInt64](repeating: 0, count: rows * levels)

    /// Reads all elements of a collection.
    init<Collection: StateCollection>(_ collection: Collection) {
        for (offset, element) in collection.enumerated() {
            let key = Self.hash(Collection.key(of: element, at: offset))
            let hash = StateHasher.digest(seed: key) { try Collection.write(element, to: &$0) }
            for row in 0..<Self.rows {
                sums[Self.cell(of: key, in: row)] &+= hash
                products[Self.cell(of: key, in: row)] &+= hash &* key
            }
        }
    }

    private static func hash(_ key: some Encodable) -> UInt64 { StateHasher.digest { try $0.write(key) } }

    private static func cell(of key: UInt64, in row: Int) -> Int {
        row * levels + min(StableHash.mix(key, UInt64(row)).leadingZeroBitCount, levels - 1)
    }

    /// Returns a key of this sketch's collection that another collection lacks, or has with another value, as text. Returns nil if
    /// the sketches reveal none: if the other collection only has more keys, and otherwise in about one of fifty cases.
    func key<Collection: StateCollection>(of collection: Collection, differingFrom other: KeySketch) -> String? {
        guard other.sums != sums, other.sums.count == sums.count, other.products.count == sums.count else { return nil }
        for (offset, element) in collection.enumerated() {
            let key = Collection.key(of: element, at: offset)
            let hash = Self.hash(key)
            for row in 0..<Self.rows {
                let cell = Self.cell(of: hash, in: row)
                let difference = sums[cell] &- other.sums[cell]
                guard difference != 0, difference &* hash == products[cell] &- other.products[cell] else { continue }
                return String(String(reflecting: key).prefix(100))
            }
        }
        return nil
    }
}
