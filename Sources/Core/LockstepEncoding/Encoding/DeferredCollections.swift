/// The long collections inside a value, which a snapshot writes element by element instead of holding their encodings in memory.
///
/// While an instance is ``current``, a long ``StateCollection`` writes only a placeholder. ``takePieces(of:)`` then divides the value's
/// bytes at the placeholders. No placeholder leaves the process: the pieces together are the usual encoding of the value.
///
/// `@unchecked Sendable`: only the thread that writes the snapshot uses the instance.
package final class DeferredCollections: @unchecked Sendable {
    @TaskLocal package static var current: DeferredCollections?

    /// The size of an encoding from which a collection is deferred. The bytes up to that size are encoded in vain.
    static let longBytes = 1 << 18
    /// The first byte of a placeholder, with which no value begins. The number of the collection follows.
    private static let placeholder: UInt8 = 0xFE

    package enum Piece {
        case bytes([UInt8])
        case collection(DeferredCollection)
    }

    private var collections: [DeferredCollection] = []

    /// True if each value with a `Codable` conformance of its own is decoded again after it is written.
    let checksDecoding: Bool

    package init(checksDecoding: Bool) { self.checksDecoding = checksDecoding }

    package var count: Int { collections.count }

    /// Writes the placeholder of a collection.
    ///
    /// - Parameter number: The ``count`` before the collection was begun. The later collections are inside it, and are forgotten.
    func add(_ collection: DeferredCollection, as number: Int, to writer: inout WireWriter) {
        collections.replaceSubrange(number..., with: [collection])
        writer.writeByte(Self.placeholder)
        writer.writeFixed(number)
    }

    /// Divides some encoded values at their placeholders, and forgets the collections.
    ///
    /// Returns nil if the values must be encoded again without placeholders. That is so if a placeholder was sorted as part of a key,
    /// or if an encoder has dropped it or packed it into other bytes.
    package func takePieces(of bytes: UnsafeRawBufferPointer) throws -> [Piece]? {
        let collections = exchange(&collections, with: [])
        var pieces: [Piece] = []
        var found: Set<Int> = []
        var reader = WireReader(bytes)
        var start = 0
        func visitValue(isInKey: Bool) throws {
            if reader.peekByte() == Self.placeholder {
                pieces.append(.bytes(Array(bytes[start..<reader.offset])))
                reader.offset += 1
                let number: Int = try reader.readFixed()
                pieces.append(.collection(collections[number]))
                if !isInKey { found.insert(number) }
                start = reader.offset
                return
            }
            switch try reader.readHead() {
            case .string(let count), .bytes(let count): reader.offset += count
            case .array(let count): for _ in 0..<count { try visitValue(isInKey: isInKey) }
            case .set(let count): for _ in 0..<count { try visitValue(isInKey: true) }
            case .map(let count):
                for _ in 0..<count {
                    try visitValue(isInKey: true)
                    try visitValue(isInKey: isInKey)
                }
            case .some: try visitValue(isInKey: isInKey)
            default: break
            }
        }
        while reader.left > 0 { try visitValue(isInKey: false) }
        return found.count == collections.count ? pieces + [.bytes(Array(bytes[start...]))] : nil
    }
}
