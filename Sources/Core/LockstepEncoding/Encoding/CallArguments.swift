/// The arguments of one call, encoded.
@_documentation(visibility: internal)
public struct CallArguments: Sendable {
    @usableFromInline package var room = WireRoom()
    /// The size beyond which an argument throws, as soon as that is certain.
    @usableFromInline package var limit = WireWriter.hashElementsMax

    /// Makes the arguments of a call that has none yet.
    package init() {}

    /// Makes arguments that fill lent memory first: part of a ring, or a buffer that is used again and again. It must
    /// outlive the arguments and their copies, of which only one may be appended to.
    @inlinable package init(lent memory: UnsafeMutableRawBufferPointer) { room = WireRoom(lent: memory) }

    /// The arguments, one after the other, copied.
    package var bytes: [UInt8] { Array(room.filled) }

    /// The size of the arguments, in bytes.
    @inlinable package var byteCount: Int { room.count }

    /// True if all bytes are in the memory that was lent.
    @inlinable package var fitsInLentMemory: Bool { !room.hasGrown }

    /// The arguments in memory of their own, so that they can outlive the lent memory.
    package var kept: CallArguments {
        guard fitsInLentMemory else { return self }
        var kept = CallArguments()
        kept.add(encoded: self)
        return kept
    }

    /// Calls `body` with the encoded arguments, without copying them.
    @inlinable
    package func withBytes<R, E>(_ body: (UnsafeRawBufferPointer) throws(E) -> R) throws(E) -> R {
        defer { withExtendedLifetime(room.owner) {} }
        return try body(room.filled)
    }

    /// Forgets the arguments, but keeps the memory.
    package mutating func removeAll() { truncate(to: 0) }

    /// Forgets all but the first `count` bytes. The memory of a blob is left, because further arguments would overwrite the blob.
    @usableFromInline
    package mutating func truncate(to count: Int) {
        room.count = count
        if room.hasGrown, envelope != nil { room.move(to: count) }
    }

    /// Appends arguments that are encoded already.
    package mutating func add(encoded other: CallArguments) {
        withWriter { writer in other.withBytes { writer.writeRaw($0) } }
    }

    /// Appends arguments that are already encoded.
    package mutating func add(encodedBytes bytes: [UInt8]) {
        withWriter { writer in bytes.withUnsafeBytes { writer.writeRaw($0) } }
    }

    /// Appends an argument.
    ///
    /// Equal arguments have equal bytes, whatever the order in which a set or a dictionary was filled. An
    /// error that `encode(to:)` throws is thrown as it is, and leaves the arguments before it.
    public mutating func add<T: Codable>(_ value: T) throws {
        try withWriter { try $0.write(value) }
    }

    /// Appends an argument of a type with the fast path.
    @inlinable @inline(__always)
    public mutating func add<T: WireCodable>(_ value: T) throws {
        try withWriter { writer in
            if T.self == String.self { try writer.spend(bytes: value.encodedSize ?? 0) }
            try value.write(to: &writer)
        }
    }

    /// Appends an array of elements with the fast path.
    @inlinable
    public mutating func add<T: WireCodable>(_ value: [T]) throws {
        try withWriter { try $0.write(value) }
    }

    /// Appends nil or an argument with the fast path.
    @inlinable
    public mutating func add<T: WireCodable>(_ value: T?) throws {
        try withWriter { try $0.write(value) }
    }

    @inlinable @inline(__always)
    package mutating func withWriter(_ body: (inout WireWriter) throws -> Void) rethrows {
        room.becomeOnlyOwner()
        let start = room.count
        var writer = WireWriter(room: room.take(), elementsLeft: WireWriter.plainFlag &+ limit)
        do {
            try body(&writer)
            room = writer.room
        } catch {
            room = writer.room
            room.count = start
            throw error
        }
    }
}
