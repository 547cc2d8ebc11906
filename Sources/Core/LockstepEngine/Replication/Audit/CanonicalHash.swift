/// Hashes a property for a poll, and checks that another hash would prove another value.
///
/// A type may encode equal values differently, for example by writing a `Set` as an array. So each value is decoded several times,
/// and every copy must have the hash of the original. The order of a `Set` depends on its address, so the copies exist together.
struct CanonicalHash {
    /// A set of two elements keeps its order in 32 copies with a chance of 1 in 4 billion. Large properties get fewer copies.
    private static let copies = 2...32
    /// The encoded bytes and the elements that all copies of a property should not exceed, which bound memory and time.
    private static let copiedBytes = 16 << 20
    private static let copiedElements = 1 << 20

    /// Returns false once a later poll has replaced the poll that asks for the hash.
    let isWanted: () -> Bool

    /// Returns the hash of a property; nil if equal values may have different hashes. It blocks.
    func hash(of field: CapturedState.Field) -> UInt64? {
        // A value that cannot be encoded or decoded proves nothing, and could not be refilled either.
        if let collection = field.collection { return try? hash(ofElementsOf: collection) }
        if let map = field.stored { return try? hash(ofEntriesOf: map) }
        guard let type = field.type as? any Codable.Type else { return nil }
        return try? hash(of: field, as: type)
    }

    private func hash<Value: Codable>(of field: CapturedState.Field, as type: Value.Type) throws -> UInt64? {
        try hash(field.write, copiesMax: Self.copies.upperBound) { reader in
            let copy = try reader.read(type)
            return { try $0.write(copy) }
        }
    }

    private func hash<Elements: StateCollection>(ofElementsOf collection: Elements) throws -> UInt64? {
        let copiesMax = min(Self.copiedElements / max(collection.count, 1), Self.copies.upperBound)
        var result: UInt64 = 0
        for element in collection {
            let next = try hash({ try Elements.write(element, to: &$0) }, copiesMax: copiesMax) { reader in
                var copy = Elements()
                try copy.addNew(from: &reader)
                return { [copy] writer in
                    for element in copy { try Elements.write(element, to: &writer) }
                }
            }
            guard let next, isWanted() else { return nil }
            // Only an array has an order.
            result = Elements.shape.tag == .array ? StableHash.mix(result, next) : result &+ next
        }
        return result
    }

    private func hash(ofEntriesOf map: any StoredCollection) throws -> UInt64 {
        var copiesLeft = Self.copiedElements
        var sum: UInt64 = 0
        try map.forEachEntry { decode in
            let copies = min(copiesLeft, Self.copies.upperBound)
            copiesLeft -= copies
            guard isWanted(), let next = try hash(decode(), copiesMax: copies, decode: { _ in try decode() }) else {
                throw CancellationError()
            }
            sum &+= next
        }
        return sum
    }

    private typealias Write = (inout WireWriter) throws -> Void

    /// Returns the hash of the value that `write` encodes, if the copies that `decode` makes have that hash too.
    private func hash(_ write: Write, copiesMax: Int, decode: (inout WireReader) throws -> Write) throws -> UInt64? {
        var writer = WireWriter()
        try write(&writer)
        let bytes = writer.bytes
        let original = StateHasher.digest(write)
        let affordable = min(copiesMax, Self.copiedBytes / max(bytes.count, 1))
        var copies: [Write] = []
        defer { withExtendedLifetime(copies) {} }
        for _ in 0..<max(affordable, Self.copies.lowerBound) {
            let copy = try bytes.withUnsafeBytes { bytes in
                var reader = WireReader(bytes)
                return try decode(&reader)
            }
            guard StateHasher.digest(copy) == original else { return nil }
            if copies.count < affordable { copies.append(copy) }
        }
        return original
    }
}
