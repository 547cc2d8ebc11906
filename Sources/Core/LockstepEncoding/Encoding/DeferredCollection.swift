/// One of the ``DeferredCollections``, which can be encoded an element at a time.
package struct DeferredCollection {
    let type: any StateCollection.Type
    let count: Int
    let elementWriter: StateCollection.ElementWriter
    /// A writer of only the key of an element.
    let keyWriter: StateCollection.ElementWriter
    /// The ``WireWriter/depth`` and the ``WireWriter/calls`` of the elements, whose limits the reader checks too.
    let nesting: (depth: Int, calls: Int)

    package func writeHead(to writer: inout WireWriter) throws {
        guard nesting.depth <= WireLimit.depth else { throw WireWriter.tooDeep }
        writer.writeHead(type.shape.tag, count: count)
    }

    package func writeElement(at offset: Int, to writer: inout WireWriter) throws {
        let depth = exchange(&writer.depth, with: nesting.depth)
        let calls = exchange(&writer.calls, with: nesting.calls)
        defer {
            writer.depth = depth
            writer.calls = calls
        }
        try elementWriter(offset, &writer)
    }

    /// Visits the offsets of the elements; if `sorted`, in the order in which the encoding has them.
    package func forEachOffset(sorted: Bool, _ body: (Int) throws -> Void) throws {
        if sorted, type.shape.tag != .array { try forEachOffsetByKey(body) } else { try (0..<count).forEach(body) }
    }

    /// Visits the offsets in ascending order of the encoded keys.
    ///
    /// This is a sample sort. It needs one byte for each element, and the keys of one bucket at a time.
    private func forEachOffsetByKey(_ body: (Int) throws -> Void) throws {
        var writer = WireWriter()
        func key(at offset: Int) throws -> EncodedKey {
            writer.removeAll()
            try keyWriter(offset, &writer)
            return EncodedKey(bytes: writer.bytes, offset: offset)
        }
        func sortedKeys(at offsets: [Int]) throws -> [EncodedKey] {
            try DeferredCollections.$current.withValue(nil) {
                try offsets.map(key).sorted()
            }
        }
        let bucketCount = min(Int(UInt8.max), Int(Double(count).squareRoot()))
        let bounds = try sortedKeys(at: (1..<bucketCount).map { $0 * count / bucketCount })
        let buckets = try DeferredCollections.$current.withValue(nil) {
            try (0..<count).map { UInt8(try key(at: $0).rank(among: bounds)) }
        }
        for bucket in 0..<UInt8(bucketCount) {
            let keys = try sortedKeys(at: buckets.indices.filter { buckets[$0] == bucket })
            guard zip(keys, keys.dropFirst()).allSatisfy(<) else { throw WireError.ambiguous(type: "\(type)") }
            for key in keys { try body(key.offset) }
        }
    }
}

/// The key of the element at an offset, ordered by its bytes.
private struct EncodedKey: Comparable {
    let bytes: [UInt8]
    let offset: Int

    static func == (one: Self, other: Self) -> Bool { one.bytes == other.bytes }

    static func < (one: Self, other: Self) -> Bool { one.bytes.lexicographicallyPrecedes(other.bytes) }

    /// Returns the number of smaller keys among some sorted keys.
    func rank(among keys: [EncodedKey]) -> Int {
        var range = keys.indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range = keys[middle] < self ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }
}
