import Glibc
import Synchronization

/// Bytes that do not change, and that calls pass on without a copy.
///
/// ```swift
/// @Replicated
/// distributed actor Frames {
///     private var brightest: UInt8 = 0
///
///     distributed func show(_ frame: Blob) { brightest = frame.withUnsafeBytes { $0.max() ?? 0 } }
/// }
///
/// let frame = try frames.group.makeBlob(count: 1 << 20) { bytes in camera.read(into: &bytes) }
/// try await frames.show(frame)
/// ```
///
/// A method reads a large argument where its sender has written it, if both are on one host. The method may also keep the blob:
/// it is then copied once, after the method has returned. A blob has the encoding of `[UInt8]`. See <doc:LargeValues>.
public struct Blob: Sendable {
    /// The bytes of a blob and of its slices, which can move to other memory while they are read.
    fileprivate final class Storage: Sendable {
        let bytes: Mutex<SharedBytes>

        init(_ bytes: SharedBytes) { self.bytes = Mutex(bytes) }
    }

    private let storage: Storage
    private let range: Range<Int>

    fileprivate init(_ storage: Storage, _ range: Range<Int>) {
        self.storage = storage
        self.range = range
    }

    package init(_ bytes: SharedBytes) { self.init(Storage(bytes), 0..<bytes.count) }

    /// Creates an empty blob.
    public init() { self = Self.empty }

    private static let empty = Blob(SharedBytes(WireRoom()))

    /// Creates a blob with a copy of some bytes.
    public init(_ bytes: [UInt8]) { self = bytes.withUnsafeBytes { Blob(copying: $0) } }

    /// Creates a blob with a copy of some memory.
    public init(copying bytes: UnsafeRawBufferPointer) { self.init(SharedBytes(copying: bytes)) }

    /// The number of bytes.
    public var count: Int { range.count }

    /// True if the blob has no bytes.
    public var isEmpty: Bool { range.isEmpty }

    /// Calls `body` with the bytes, without copying them.
    public func withBytes<Value>(_ body: (RawSpan) throws -> Value) rethrows -> Value {
        try withUnsafeBytes { try body($0.bytes) }
    }

    /// Calls `body` with the bytes, without copying them. The pointer may have any alignment, and must not leave `body`.
    public func withUnsafeBytes<Value>(_ body: (UnsafeRawBufferPointer) throws -> Value) rethrows -> Value {
        let bytes = bytes
        defer { withExtendedLifetime(bytes.owner) {} }
        return try body(bytes.buffer)
    }

    /// The bytes at some offsets. The offsets of every blob begin at 0.
    ///
    /// A slice shares the memory of its blob, and keeps all of it alive. Only if a method keeps a slice of its argument is that slice alone
    /// copied.
    public subscript(offsets: Range<Int>) -> Blob {
        precondition(offsets.lowerBound >= 0 && offsets.upperBound <= count, "a slice must lie within its blob")
        if let lent = BlobLoan.lend({ bytes[offsets].buffer }) { return Blob(lent, 0..<offsets.count) }
        return Blob(storage, range.lowerBound + offsets.lowerBound..<range.lowerBound + offsets.upperBound)
    }

    private var bytes: SharedBytes { storage.bytes.withLock(\.self)[range] }

    /// A blob with these bytes that is not copied when the running method returns. That blob occupies the sender's pool until it is dropped.
    @_spi(Services)
    public var borrowed: Blob { Blob(bytes) }

    /// True if the bytes are in the pool of some node.
    var isPooled: Bool { bytes.isPooled }

    /// Moves the bytes of this blob and of all its slices to memory of their own.
    package func detach() {
        let copy = storage.bytes.withLock(\.self).withUnsafeBytes { SharedBytes(copying: $0) }
        storage.bytes.withLock { $0 = copy }
    }

    /// The envelope whose whole content this blob is, if any.
    var envelope: Envelope? {
        let bytes = bytes
        guard let envelope = bytes.owner as? Envelope, envelope.content.count == count else { return nil }
        return envelope.content.baseAddress == UnsafeMutableRawPointer(mutating: bytes.buffer.baseAddress)
            ? envelope : nil
    }
}

extension Blob: Hashable, CustomStringConvertible {
    /// Returns true if both blobs have the same bytes.
    public static func == (one: Blob, other: Blob) -> Bool {
        one.withUnsafeBytes { one in
            other.withUnsafeBytes { other in
                guard let first = one.baseAddress, let second = other.baseAddress else {
                    return one.count == other.count
                }
                return one.count == other.count && memcmp(first, second, one.count) == 0
            }
        }
    }

    /// Hashes all bytes.
    public func hash(into hasher: inout Hasher) { withUnsafeBytes { hasher.combine(bytes: $0) } }

    /// The size, such as `1024 bytes`.
    public var description: String { "\(count) bytes" }
}

extension Blob: Codable, WireCodable {
    /// Decodes an array of bytes.
    public init(from decoder: any Decoder) throws { self.init(try decoder.singleValueContainer().decode([UInt8].self)) }

    /// Encodes the blob as an array of bytes.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode([UInt8](self))
    }

    /// Reads an array of bytes.
    public init(wire reader: inout WireReader) throws {
        guard reader.peekByte() == WireTag.bytes.rawValue, case .bytes(let count) = try reader.readHead() else {
            self.init(try [UInt8](wire: &reader))
            return
        }
        let bytes = try reader.readRaw(count)
        if count >= BlobLoan.lentMin, let lent = BlobLoan.lend({ bytes }) {
            self.init(lent, 0..<count)
        } else {
            self = count == 0 ? Blob() : Blob(copying: bytes)
        }
    }

    /// Writes the blob as an array of bytes.
    public func write(to writer: inout WireWriter) throws { try withUnsafeBytes { try writer.write(bytes: $0) } }
}

extension [UInt8] {
    /// Creates an array with a copy of a blob's bytes.
    public init(_ blob: Blob) { self = blob.withUnsafeBytes { Array($0) } }
}

/// Lets the blobs among the arguments of a large message share its memory while it runs.
///
/// A decoder knows no message, so it finds the loan through its thread. This type holds that unsafe reference.
package final class BlobLoan {
    /// A smaller blob is copied when it is decoded.
    fileprivate static let lentMin = 1 << 10
    private static let current = {
        var key = pthread_key_t()
        pthread_key_create(&key, nil)
        return key
    }()

    private let message: SharedBytes
    private var lent: [Blob.Storage] = []

    private init(_ message: SharedBytes) { self.message = message }

    /// Calls `body` with the bytes of a message. Returns the blobs that have outlived `body`, and need memory of their own.
    package static func with(_ message: SharedBytes, _ body: (UnsafeRawBufferPointer) -> Void) -> [Blob] {
        let loan = BlobLoan(message)
        let outer = pthread_getspecific(current)
        pthread_setspecific(current, Unmanaged.passUnretained(loan).toOpaque())
        message.withUnsafeBytes(body)
        pthread_setspecific(current, outer)
        var kept: [Blob] = []
        while var storage = loan.lent.popLast() {
            guard !isKnownUniquelyReferenced(&storage), case let count = storage.bytes.withLock(\.count) else {
                continue
            }
            // A blob that is nearly all of a private message can keep that memory.
            if message.isPooled || count < message.count / 8 * 7 { kept.append(Blob(storage, 0..<count)) }
        }
        return kept
    }

    /// Returns storage for some bytes; nil unless they are part of the message that runs on this thread.
    fileprivate static func lend(_ bytes: () -> UnsafeRawBufferPointer) -> Blob.Storage? {
        guard let pointer = pthread_getspecific(current) else { return nil }
        let loan = Unmanaged<BlobLoan>.fromOpaque(pointer).takeUnretainedValue()
        guard let range = loan.message.range(of: bytes()) else { return nil }
        // A loop over many slices drops each of them again.
        if var last = loan.lent.popLast(), !isKnownUniquelyReferenced(&last) { loan.lent.append(last) }
        loan.lent.append(Blob.Storage(loan.message[range]))
        return loan.lent.last
    }
}
