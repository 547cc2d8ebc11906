import LockstepStreams

/// A request, a response or a part of them, with the field names of [Kafka's protocol](https://kafka.apache.org/protocol).
///
/// A request, but not a part of it, may leave out its last fields if the server does not need them.
protocol Message: Sendable {
    /// Creates a message with the values that a version has for the fields that it lacks.
    init()

    /// Passes each field of a version to `fields`, in their order.
    mutating func code(_ fields: inout Fields) throws
}

/// Reads or writes the fields of a ``Message``, so that one method describes both directions.
struct Fields {
    /// The value of `authorized_operations` that says nothing about the client's rights.
    static let omitted = Int(Int32.min)
    /// The size up to which small batches are joined, because a copy costs less than a further write.
    private static let pieceBytes = 64 << 10

    var version = 0
    var isFlexible = false
    private let isReading: Bool
    private var input: ByteReader
    private var output = ByteWriter()
    private var earlierPieces: [[UInt8]] = []

    /// - Parameter bytes: The bytes to read; nil for writing.
    init(reading bytes: [UInt8]? = nil) {
        isReading = bytes != nil
        input = ByteReader((bytes ?? [])[...])
    }

    /// The bytes that were written, in pieces that are not empty.
    var pieces: [[UInt8]] { (earlierPieces + [output.written]).filter { !$0.isEmpty } }

    mutating func int8(_ value: inout Int) throws {
        if isReading { value = try input.int8() } else { output.int8(value) }
    }
    mutating func int16(_ value: inout Int) throws {
        if isReading { value = try input.int16() } else { output.int16(value) }
    }
    mutating func int32(_ value: inout Int) throws {
        if isReading { value = try input.int32() } else { output.int32(value) }
    }
    mutating func int64(_ value: inout Int) throws {
        if isReading { value = try input.int64() } else { output.int64(value) }
    }
    mutating func bool(_ value: inout Bool) throws {
        if isReading { value = try input.int8() != 0 } else { output.int8(value ? 1 : 0) }
    }

    mutating func uuid(_ id: inout TopicID) throws {
        try int64(&id.high)
        try int64(&id.low)
    }

    /// Codes a topic's name, or from a version on its ID.
    mutating func topic(_ topic: inout TopicReference, byIDSince first: Int) throws {
        guard version >= first else { return try string(&topic.name) }
        var id = topic.id ?? .zero
        try uuid(&id)
        topic.id = id
    }

    mutating func errorCode(_ value: inout ErrorCode) throws {
        guard isReading else { return output.int16(value.rawValue) }
        guard let code = ErrorCode(rawValue: try input.int16()) else { throw ByteReader.Malformed() }
        value = code
    }

    /// Writes a length, or reads and returns it. Nil stands for null.
    @discardableResult
    private mutating func length(_ count: Int?, isShort: Bool = false) throws -> Int? {
        var length = count ?? -1
        switch (isFlexible, isReading) {
        case (true, true): length = Int(clamping: try input.unsignedVarint()) - 1
        case (true, false): output.unsignedVarint(UInt(length + 1))
        case (false, _): try isShort ? int16(&length) : int32(&length)
        }
        return length == -1 ? nil : length
    }

    mutating func string(_ value: inout String?) throws {
        let text = value?.utf8.prefix(Int(Int16.max))
        let count = try length(text?.count, isShort: true)
        if isReading {
            guard count.map({ $0 <= Int16.max }) != false else { throw ByteReader.Malformed() }
            value = try count.map { String(decoding: try input.take($0), as: UTF8.self) }
        } else if let text {
            output.written += text
        }
    }

    // The following methods read null as an empty value, unless their value is optional.

    mutating func string(_ value: inout String) throws {
        var optional: String? = value
        try string(&optional)
        value = optional ?? ""
    }

    mutating func bytes(_ value: inout [UInt8]) throws {
        let count = try length(value.count)
        if isReading { value = Array(try input.take(count ?? 0)) } else { output.written += value }
    }

    /// Codes batches as one field of bytes, which is read as one element.
    mutating func records(_ batches: inout [[UInt8]]) throws {
        let count = try length(batches.reduce(0) { $0 + $1.count })
        guard !isReading else { return batches = [Array(try input.take(count ?? 0))] }
        for batch in batches {
            // A long piece would be copied as it grows, and would come from the kernel page by page.
            if output.written.count + batch.count > Self.pieceBytes {
                earlierPieces.append(exchange(&output.written, with: []))
            }
            if batch.count >= Self.pieceBytes / 2 {
                earlierPieces += [exchange(&output.written, with: []), batch]
            } else {
                if output.written.isEmpty { output.written.reserveCapacity(Self.pieceBytes) }
                output.written += batch
            }
        }
    }

    mutating func int32s(_ values: inout [Int]) throws { values = try elements(values, 0) { try $0.int32(&$1) } ?? [] }
    mutating func int64s(_ values: inout [Int]) throws { values = try elements(values, 0) { try $0.int64(&$1) } ?? [] }
    mutating func strings(_ values: inout [String]) throws {
        values = try elements(values, "") { try $0.string(&$1) } ?? []
    }
    mutating func strings(_ values: inout [String]?) throws { values = try elements(values, "") { try $0.string(&$1) } }
    mutating func array<Part: Message>(_ parts: inout [Part]) throws {
        parts = try elements(parts, Part()) { try $0.message(&$1) } ?? []
    }
    mutating func array<Part: Message>(_ parts: inout [Part]?) throws {
        parts = try elements(parts, Part()) { try $0.message(&$1) }
    }

    private mutating func elements<Element>(
        _ values: [Element]?, _ blank: Element, _ code: (inout Fields, inout Element) throws -> Void
    ) throws -> [Element]? {
        guard let count = try length(values?.count) else { return nil }
        guard isReading else {
            for var value in values ?? [] { try code(&self, &value) }
            return values
        }
        try input.admit(elements: count)
        var read: [Element] = []
        for index in 0..<count {
            read.append(blank)
            try code(&self, &read[index])
        }
        return read
    }

    mutating func message(_ message: inout some Message) throws {
        try message.code(&self)
        try taggedFields()
    }

    /// Codes a part that may be null (KIP-893).
    mutating func message<Part: Message>(_ optional: inout Part?) throws {
        var presence = optional == nil ? -1 : 1
        try int8(&presence)
        guard presence >= 0 else { return optional = nil }
        var part = optional ?? Part()
        try message(&part)
        optional = part
    }

    /// Passes over the tagged fields of a flexible version, which are all optional.
    mutating func taggedFields() throws {
        guard isFlexible else { return }
        guard isReading else { return output.unsignedVarint(0) }
        for _ in try 0..<input.unsignedVarint() {
            _ = try input.unsignedVarint()  // tag
            _ = try input.take(Int(clamping: input.unsignedVarint()))
        }
    }
}
