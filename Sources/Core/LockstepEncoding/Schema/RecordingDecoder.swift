/// A record of the values that an `init(from:)` has requested.
final class TypeRecord {
    /// The kind of values given to the initializer. Some types refuse empty values: an identifier may refuse the empty string.
    enum Attempt: CaseIterable {
        case empty, identifiers, timeZones

        /// The string that the initializer gets.
        var text: String {
            switch self {
            case .empty: ""
            case .identifiers: "00000000-0000-0000-0000-000000000000"
            case .timeZones: "GMT"
            }
        }
    }

    let describer: TypeDescriber
    let attempt: Attempt
    /// The index of the enum case to decode, and the number of cases; nil unless a case is decoded.
    private let wantedCase: (number: Int, count: Int)?
    /// The encoded name of the wanted case.
    private var caseName: String?
    var isWhole = false
    private var fields: [TypeShape.Field]?
    private var optionals: Set<String> = []
    private var singles: [String] = []
    /// True if the initializer inspected the value, or decoded it in another way that does not reveal its type.
    private var isOpaque = false

    init(_ describer: TypeDescriber, _ attempt: Attempt) {
        self.describer = describer
        self.attempt = attempt
        wantedCase = nil
    }

    /// Reads an enum as one of its cases.
    init(_ describer: TypeDescriber, case number: Int, of count: Int) {
        self.describer = describer
        attempt = .empty
        wantedCase = (number, count)
    }

    /// The shape of the type; nil if it could not be determined.
    var shape: TypeShape? {
        if isOpaque || singles.count > 1 || (singles.count == 1 && fields != nil) { return nil }
        if let single = singles.first { return .single(single) }
        // A type that requests nothing is written as a value without fields.
        guard fields != nil || isWhole else { return nil }
        return .fields(fields ?? [], isWhole: isWhole)
    }

    /// The case with the values that it carries; nil if that could not be found out.
    var asCase: TypeShape.Case? {
        guard isWhole, !isOpaque, singles.isEmpty, let caseName else { return nil }
        return TypeShape.Case(name: caseName, fields: fields ?? [])
    }

    /// The key of the case that is to be read, if the keys name an enum's cases.
    func keyOfCase<Key: CodingKey>(_ type: Key.Type) -> Key? {
        guard let wantedCase, let keys = EnumCases.values(of: type), keys.count == wantedCase.count else { return nil }
        caseName = keys[wantedCase.number].stringValue
        return keys[wantedCase.number]
    }

    /// True while the values of an enum's case are read.
    var isInCase: Bool { caseName != nil }

    func noteFields() { fields = fields ?? [] }

    /// Notes that a field may be missing or nil.
    func noteOptional(_ name: String) { optionals.insert(name) }

    func noteField<T>(_ name: String, _ type: T.Type) {
        let type = describer.describe(optionals.contains(name) ? T?.self : type)
        fields = (fields ?? []) + [TypeShape.Field(name: name, type: type)]
    }

    func noteSingle(_ type: Any.Type) { singles.append(describer.describe(type)) }

    func noteOpaque() { isOpaque = true }

    /// Returns a made-up value of a type.
    func value<T: Decodable>(_ type: T.Type) throws -> T {
        if attempt != .empty, let text = attempt.text as? T { return text }
        guard let sample = describer.samples[describer.describe(type)] else { throw NoSample() }
        return try sample.withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            return try reader.read(type)
        }
    }
}

/// No value of a type could be made up.
struct NoSample: Error {}

/// Decodes made-up values, and records each request.
struct RecordingDecoder: Decoder {
    let record: TypeRecord
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        record.noteFields()
        return KeyedDecodingContainer(RecordingFields(record: record))
    }

    func unkeyedContainer() -> any UnkeyedDecodingContainer { RecordingElements(record) }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }
}

extension RecordingDecoder: SingleValueDecodingContainer {
    func decodeNil() -> Bool {
        record.noteOpaque()
        return true
    }

    func decode<T: Decodable>(_ type: T.Type) throws -> T {
        record.noteSingle(type)
        return try record.value(type)
    }
}

/// A keyed container that records the requested fields.
private struct RecordingFields<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let record: TypeRecord
    var codingPath: [any CodingKey] { [] }

    /// The key of the wanted enum case. Any other use makes the type opaque.
    var allKeys: [Key] {
        if let key = record.keyOfCase(Key.self) { return [key] }
        record.noteOpaque()
        return []
    }

    // An initializer that calls these two first, as for an optional `Int`, requests the value next.

    func contains(_ key: Key) -> Bool {
        record.noteOptional(key.stringValue)
        return true
    }

    func decodeNil(forKey key: Key) -> Bool {
        record.noteOptional(key.stringValue)
        return false
    }

    func decode<T: Decodable>(_ type: T.Type, forKey key: Key) throws -> T {
        record.noteField(key.stringValue, type)
        return try record.value(type)
    }

    func decodeIfPresent<T: Decodable>(_ type: T.Type, forKey key: Key) -> T? {
        record.noteField(key.stringValue, T?.self)
        return nil
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type, forKey key: Key
    ) -> KeyedDecodingContainer<Nested> {
        if !record.isInCase { record.noteOpaque() }
        return KeyedDecodingContainer(RecordingFields<Nested>(record: record))
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedDecodingContainer { RecordingElements(record) }

    func superDecoder() throws -> any Decoder { throw opaque() }

    func superDecoder(forKey key: Key) throws -> any Decoder { throw opaque() }

    private func opaque() -> NoSample {
        record.noteOpaque()
        return NoSample()
    }
}

/// An unkeyed container of made-up values. It reveals no shape, but lets a type such as a range have a sample, without which the
/// fields after it could not be described.
private struct RecordingElements: UnkeyedDecodingContainer {
    /// The most values, which ends an initializer that reads until an error.
    private static let countMax = 64

    private let record: TypeRecord
    private(set) var currentIndex = 0
    var codingPath: [any CodingKey] { [] }
    var count: Int? { nil }
    /// True, so that a collection stays empty.
    var isAtEnd: Bool { true }

    init(_ record: TypeRecord) {
        self.record = record
        record.noteOpaque()
    }

    mutating func decode<T: Decodable>(_ type: T.Type) throws -> T {
        guard currentIndex < Self.countMax else { throw NoSample() }
        currentIndex += 1
        return try record.value(type)
    }

    func decodeNil() -> Bool { false }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) throws -> KeyedDecodingContainer<Nested> {
        throw NoSample()
    }

    func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer { throw NoSample() }

    func superDecoder() throws -> any Decoder { throw NoSample() }
}

// The standard library's default for integers of 128 bits throws, and takes precedence over the generic methods.

extension RecordingDecoder {
    func decode(_ type: Int128.Type) throws -> Int128 { try decodeWide() }

    func decode(_ type: UInt128.Type) throws -> UInt128 { try decodeWide() }

    private func decodeWide<T: Decodable>() throws -> T { try decode(T.self) }
}

extension RecordingFields {
    func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 { try decodeWide(forKey: key) }

    func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 { try decodeWide(forKey: key) }

    private func decodeWide<T: Decodable>(forKey key: Key) throws -> T { try decode(T.self, forKey: key) }
}
