/// The arguments of a batch. Each call has 4 bytes for its method's number, 4 for the size of its arguments, and then these.
/// The tracing baggage of a call precedes that call in the same form, with the number ``RuntimeMethod/baggage``.
@usableFromInline
package struct CallList: Sendable {
    /// The size above which Lockstep begins another batch for calls that wait. Such a batch fits into the ring of a shard.
    package static let usualBytes = 12 << 10
    @inlinable package static var overhead: Int { 8 }

    @usableFromInline var calls = CallArguments()
    @usableFromInline package internal(set) var count = 0

    package init() {}

    package var byteCount: Int { calls.byteCount }

    /// Appends a call. If `arguments` throws, the list stays as it was.
    @inlinable @inline(__always)
    mutating func append(_ method: UInt32, _ arguments: (inout CallArguments) throws -> Void) throws {
        let start = calls.room.count
        calls.room.becomeOnlyOwner()
        calls.room.reserve(Self.overhead)
        calls.room.store(UInt64(method))
        do {
            try arguments(&calls)
            try close(at: start)
        } catch {
            calls.truncate(to: start)
            throw CallArguments.notEncoded(error)
        }
    }

    /// Writes the size of the last call.
    @usableFromInline
    mutating func close(at start: Int) throws {
        let size = byteCount - start - Self.overhead
        guard let size = UInt32(exactly: size) else { throw WireError.tooLarge(excess: size - Int(UInt32.max)) }
        calls.room.replace(at: start + 4, with: size)
        count += 1
    }

    package mutating func append(_ call: EncodedCall, baggage: [UInt8]? = nil) {
        if let baggage { write(RuntimeMethod.baggage, baggage) }
        write(call.method, call.arguments)
        count += 1
    }

    private mutating func write(_ method: UInt32, _ bytes: [UInt8]) {
        calls.withWriter { $0.writeFixed(UInt64(bytes.count) << 32 | UInt64(method)) }
        calls.add(encodedBytes: bytes)
    }

    /// Visits the calls of a batch, or the one call of any other method. The rest of a malformed batch counts as a call of method 0.
    @inline(__always)
    package static func forEach<Failure>(
        of method: UInt32, in bytes: UnsafeRawBufferPointer,
        _ body: (_ method: UInt32, _ arguments: UnsafeRawBufferPointer) throws(Failure) -> Void
    ) throws(Failure) {
        try forEachWithBaggage(of: method, in: bytes) { method, arguments, _ throws(Failure) in
            try body(method, arguments)
        }
    }

    /// Visits the calls as ``forEach(of:in:_:)`` does, each with its own tracing baggage.
    @inline(__always)
    static func forEachWithBaggage<Failure>(
        of method: UInt32, in bytes: UnsafeRawBufferPointer,
        _ body: (_ method: UInt32, _ arguments: UnsafeRawBufferPointer, _ baggage: UnsafeRawBufferPointer?)
            throws(Failure) -> Void
    ) throws(Failure) {
        guard method == RuntimeMethod.batch else { return try body(method, bytes, nil) }
        var baggage: UnsafeRawBufferPointer?
        var offset = 0
        while offset < bytes.count {
            let start = offset + overhead
            guard start <= bytes.count,
                case let word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)),
                word >> 32 <= bytes.count - start
            else { return try body(0, UnsafeRawBufferPointer(rebasing: bytes[offset...]), nil) }
            offset = start + Int(word >> 32)
            let method = UInt32(truncatingIfNeeded: word)
            let content = UnsafeRawBufferPointer(rebasing: bytes[start..<offset])
            if method == RuntimeMethod.baggage { baggage = content } else { try body(method, content, baggage.take()) }
        }
    }
}

extension CallHeader {
    /// Visits the calls of the actor's methods in a message: one call, or those of a batch.
    func forEachCall<Failure>(
        in payload: UnsafeRawBufferPointer,
        _ body: (_ method: UInt32, _ arguments: UnsafeRawBufferPointer) throws(Failure) -> Void
    ) throws(Failure) {
        try CallList.forEach(of: method, in: arguments(in: payload)) { method, arguments throws(Failure) in
            let isNotice = method == RuntimeMethod.notice && (kind == .forwarded || kind == .timer)
            if !isNotice { try body(method, arguments) }
        }
    }

    /// Returns the first result of `problem` for a call in the message that is not nil.
    func firstProblem(
        in payload: UnsafeRawBufferPointer,
        _ problem: (_ method: UInt32, _ arguments: UnsafeRawBufferPointer) -> String?
    ) -> String? {
        var first: String?
        forEachCall(in: payload) { first = first ?? problem($0, $1) }
        return first
    }
}
