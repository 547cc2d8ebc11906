import LockstepProtocol

/// The header that precedes the arguments of a call, or the content of any other kind of message.
///
/// | bytes | content |
/// | --- | --- |
/// | 0–3 | the number of the method; 0 where none is called |
/// | 4 | the version of this layout, 1 |
/// | 5 | the ``Kind``; its highest bit is set if the call has a generation |
/// | 6–7 | the size of the baggage, which follows the header; or the generation, in a call without baggage |
/// | 8–15 | the sender's ``ClusterClock``, in nanoseconds since the beginning of 1970; in an answer, the number of the question |
///
/// Numbers are little-endian. The baggage follows: a map of strings for a call, the origin for a forwarded call, the
/// place for a timer, and for a client's call its ``ClientCallID``, then such a map if there is one. If all members are
/// asked, the number of the question follows in 8 bytes. The arguments come last. All are in the format of
/// ``WireWriter``.
package struct CallHeader {
    static let size = 16
    private static let version: UInt8 = 1
    private static let questionSize = 8
    private static let generationFlag: UInt8 = 0x80

    let kind: Kind
    let method: UInt32
    let baggageSize: Int
    private let stampOrQuestion: Int64
    /// The generation of a shard in which a direct call by key may run; nil for any other message.
    private(set) var generation: UInt16?

    /// The kind of a message.
    package enum Kind: UInt8 {
        /// An update, from a task.
        case call = 0
        /// Hashes of the state: ``StateAudit``.
        case report = 1
        /// An update of which every member sends its result.
        case askedUpdate = 2
        /// A query that every member answers.
        case askedQuery = 3
        /// A member's answer to the member that asked.
        case answer = 4
        /// Updates that another group has requested.
        case forwarded = 5
        /// A timer is due.
        case timer = 6
        /// An effect of an update is done.
        case done = 7
        /// An update of a client, which may come more than once.
        case clientCall = 8
        /// A client's session begins, goes on or ends: ``SessionRecord``.
        case session = 9
        /// An update that only advances the time of a durable group.
        case tick = 10
        /// A part of an update that is too long for the ring: ``MessagePart``. It has the method of that message.
        case part = 11
        /// A step in the search for a key at which replicas differ: ``KeySearch``.
        case search = 12
        /// A part of a query or of an answer. It is neither logged nor kept in the state.
        case readPart = 13
        /// The position of an update that has reached all replicas outside the ring: ``BulkDescriptor``.
        case descriptor = 14
        /// A request or a report of a ``BuildComparison``.
        case comparison = 15

        /// True if the message may change the state, and so has a version.
        @inline(__always) var isUpdate: Bool {
            self != .report && self != .askedQuery && self != .answer && self != .search && self != .readPart
                && self != .comparison
        }

        /// True if every member sends the method's result or error.
        @inline(__always) var isAsked: Bool { self == .askedUpdate || self == .askedQuery }

        /// True if the method's result or error is encoded.
        @inline(__always) var isEncoded: Bool { isAsked || self == .clientCall }
    }

    /// The sender's clock.
    var stamp: Int64 { stampOrQuestion }

    /// The number of the question that an answer belongs to.
    var answered: UInt64 { UInt64(bitPattern: stampOrQuestion) }

    /// The offset of the arguments.
    @inline(__always)
    private var argumentsOffset: Int { Self.size + baggageSize + (kind.isAsked ? Self.questionSize : 0) }

    private init(_ kind: Kind, method: UInt32, baggageSize: Int, stampOrQuestion: Int64) {
        self.kind = kind
        self.method = method
        self.baggageSize = baggageSize
        self.stampOrQuestion = stampOrQuestion
    }

    /// Creates the header of a message, whose stamp by default does not advance the group's time.
    init(_ kind: Kind, method: UInt32 = 0, baggageSize: Int = 0, stamp: Int64 = 0) {
        self.init(kind, method: method, baggageSize: baggageSize, stampOrQuestion: stamp)
    }

    /// Creates the header of a direct call by key.
    init(method: UInt32, generation: UInt16, stamp: Int64) {
        self.init(.call, method: method, baggageSize: 0, stampOrQuestion: stamp)
        self.generation = generation
    }

    /// The header of an answer.
    init(answering question: UInt64, method: UInt32) {
        self.init(.answer, method: method, baggageSize: 0, stampOrQuestion: Int64(bitPattern: question))
    }

    /// Reads the header of a message; nil if this release does not know it.
    @inline(__always)
    init?(_ payload: UnsafeRawBufferPointer) {
        guard payload.count >= Self.size else { return nil }
        let word = UInt64(littleEndian: payload.loadUnaligned(as: UInt64.self))
        let kindAndFlag = UInt8(truncatingIfNeeded: word >> 40)
        guard UInt8(truncatingIfNeeded: word >> 32) == Self.version,
            let kind = Kind(rawValue: kindAndFlag & ~Self.generationFlag)
        else { return nil }
        let hasGeneration = kindAndFlag & Self.generationFlag != 0
        let sizeOrGeneration = UInt16(truncatingIfNeeded: word >> 48)
        let stamp = Int64(littleEndian: payload.loadUnaligned(fromByteOffset: 8, as: Int64.self))
        self.init(
            kind, method: UInt32(truncatingIfNeeded: word), baggageSize: hasGeneration ? 0 : Int(sizeOrGeneration),
            stampOrQuestion: stamp)
        if hasGeneration { generation = sizeOrGeneration }
        guard payload.count >= argumentsOffset else { return nil }
    }

    /// The question that all members are asked.
    func question(in payload: UnsafeRawBufferPointer) -> UInt64? {
        guard kind.isAsked else { return nil }
        let offset = argumentsOffset - Self.questionSize
        return UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }

    /// Returns the baggage, which follows the header.
    func baggage(in payload: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: payload[Self.size..<Self.size + baggageSize])
    }

    /// Returns the arguments, which follow the header, the baggage and any question number.
    @inline(__always)
    func arguments(in payload: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: payload[argumentsOffset...])
    }

    func write(to writer: inout WireWriter) {
        let kindAndFlag = generation == nil ? kind.rawValue : kind.rawValue | Self.generationFlag
        let layout = UInt64(kindAndFlag) << 8 | UInt64(Self.version)
        let sizeOrGeneration = generation.map(UInt64.init) ?? UInt64(baggageSize)
        writer.writeFixed(sizeOrGeneration << 48 | layout << 32 | UInt64(method))
        writer.writeFixed(stampOrQuestion)
    }

    /// Changes the stamp of an encoded update, unless it is later than `time` already.
    static func stamp(_ message: UnsafeMutableRawBufferPointer, after time: Int64) {
        guard let header = CallHeader(UnsafeRawBufferPointer(message)), header.kind.isUpdate, header.stamp <= time
        else { return }
        message.storeBytes(of: (min(time, .max - 1) + 1).littleEndian, toByteOffset: 8, as: Int64.self)
    }
}

extension CallArguments {
    /// Begins a message, reusing the memory of the previous one.
    mutating func begin(_ header: CallHeader) {
        removeAll()
        withWriter { header.write(to: &$0) }
    }

    /// Returns the message that advances the time of a group.
    static func ofTick(to time: Timestamp) -> CallArguments {
        var message = CallArguments()
        message.begin(CallHeader(.tick, stamp: time.nanoseconds))
        return message
    }

    /// Begins a call of a method.
    package mutating func begin(
        _ method: UInt32, as kind: CallHeader.Kind = .call, question: UInt64? = nil, baggage: [UInt8]?, stamp: Int64 = 0
    ) {
        begin(CallHeader(kind, method: method, baggageSize: baggage?.count ?? 0, stamp: stamp))
        guard baggage != nil || question != nil else { return }
        withWriter { writer in
            if let baggage { baggage.withUnsafeBytes { writer.writeRaw($0) } }
            if let question { writer.writeFixed(question) }
        }
    }

    /// Appends the arguments of a call.
    ///
    /// - Throws: ``LockstepError/Code/encodingFailed``, or ``LockstepError/Code/messageTooLarge`` if the call exceeds `valueLimit`.
    package mutating func addAll(
        _ arguments: (inout CallArguments) throws -> Void, within valueLimit: ValueLimit? = nil
    ) throws(LockstepError) {
        if let valueLimit { limit = valueLimit.bytes }
        do {
            try arguments(&self)
        } catch WireError.tooLarge(let excess) {
            throw ValueLimit(bytes: limit).refusal(ofCall: "at least \(byteCount + limit + excess)")
        } catch {
            throw Self.notEncoded(error)
        }
        try valueLimit?.check(call: byteCount)
    }

    @usableFromInline
    static func notEncoded(_ error: any Error) -> LockstepError {
        LockstepError(.encodingFailed, "An argument cannot be encoded, so nothing was sent: \(error)", cause: error)
    }
}
