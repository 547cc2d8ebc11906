import Distributed
import FoundationEssentials

/// Determines the encoded shapes of types and of their nested types.
package final class TypeDescriber {
    package private(set) var shapes: [String: TypeShape] = [:]
    /// An encoded sample of each type for which one could be made.
    private(set) var samples: [String: [UInt8]] = [:]
    /// The names of the cases of each enum with raw values.
    package private(set) var caseNames: [String: [String]] = [:]
    /// The types of the actors that handles and references name.
    package private(set) var references: [Any.Type] = []
    /// The types that could be described only in part, each with the place at which its description ends.
    package private(set) var partialTypes: [String] = []
    private var names: [ObjectIdentifier: String] = [:]
    /// The types that were described, including the nested types.
    package private(set) var visited: [Any.Type] = []

    package init() {}

    /// Returns the encoding of a placeholder value of a type; nil if the type accepts none.
    package static func sample(of type: Any.Type) -> [UInt8]? {
        let describer = TypeDescriber()
        return describer.samples[describer.describe(type)]
    }

    /// Describes a type and returns its name.
    package func describe(_ type: Any.Type) -> String {
        // Both have one encoding, so a release may replace one by the other.
        if type == Blob.self { return describe([UInt8].self) }
        if noteReference(type) { return describe((type as? any ActorNaming.Type)?.storedType ?? ActorID.self) }
        let id = ObjectIdentifier(type)
        if let known = names[id] { return known }
        visited.append(type)
        if let (name, shape, sample) = describe(container: type) {
            names[id] = name
            note(shape, sample, of: name)
            return name
        }
        let name = newName(of: type)
        // Registered before the type's contents, which may refer to it.
        names[id] = name
        if let described = type as? any WireDescribed.Type {
            var description = TypeDescription(self)
            described.describe(to: &description)
            note(description.shape, description.sample, of: name)
        } else if let sample = Self.scalarSample(of: type) {
            samples[name] = sample
        } else if type == UUID.self {
            note(.single(describe(String.self)), Self.encoded(UUID(high: 0, low: 0)), of: name)
        } else if type == Date.self {
            note(.single(describe(Double.self)), Self.encoded(0.0), of: name)
        } else if type == URLComponents.self {
            // Its initializer traps on placeholder values where other types throw. Only its path is required.
            struct Sample: Encodable { let path: String }
            samples[name] = Self.encoded(Sample(path: ""))
        } else if let decodable = type as? any Decodable.Type {
            if !describeCases(of: decodable, named: name) { record(decodable, named: name) }
        }
        if case .rawValues? = shapes[name], let enumeration = type as? any RawRepresentable.Type {
            caseNames[name] = Self.caseNames(of: enumeration)
        }
        // A collection such as `Deque` reveals no shape.
        if let sequence = type as? any Sequence.Type { _ = noteReference(sequence.elementType) }
        if case .fields(let fields, isWhole: false)? = shapes[name] {
            partialTypes.append(fields.last.map { "\(name), after the field \"\($0.name)\"" } ?? "\(name), all fields")
        } else if shapes[name] == nil, EnumCases.count(of: type) != nil {
            partialTypes.append("\(name), all cases")
        }
        return name
    }

    /// Returns true, and records the actor's type, if a type is a handle or a reference.
    private func noteReference(_ type: Any.Type) -> Bool {
        let actor = (type as? any ActorNaming.Type)?.namedType ?? type
        guard (actor as? any DistributedActor.Type)?.referenceSystem != nil else { return false }
        if !references.contains(where: { $0 == actor }) { references.append(actor) }
        return true
    }

    private static func caseNames<T: RawRepresentable>(of type: T.Type) -> [String]? {
        EnumCases.values(of: type)?.map { "\($0)" }
    }

    /// Describes a type by the types inside it; nil unless it is an optional or a collection.
    private func describe(container type: Any.Type) -> (name: String, shape: TypeShape, sample: [UInt8])? {
        if let optional = type as? any OptionalType.Type {
            let wrapped = describe(optional.wrapped)
            return ("\(wrapped)?", .optional(wrapped), [WireTag.absent.rawValue])
        }
        guard let shape = (type as? any StateCollection.Type)?.shape ?? (type as? any ShapedCollection.Type)?.shape
        else {
            return nil
        }
        let empty = [shape.tag.rawValue, 0]
        switch shape {
        case .array(let element): return ("[\(describe(element))]", .array(describe(element)), empty)
        case .set(let element): return ("Set<\(describe(element))>", .set(describe(element)), empty)
        case .map(let key, let value):
            let key = describe(key)
            let value = describe(value)
            return ("[\(key): \(value)]", .dictionary(key: key, value: value), empty)
        }
    }

    private func note(_ shape: TypeShape?, _ sample: [UInt8]?, of name: String) {
        shapes[name] = shape
        samples[name] = sample
    }

    /// Returns a type's name as the source spells it, with a number if a type of another scope has that name.
    private func newName(of type: Any.Type) -> String {
        if type == Void.self { return "Void" }
        let name = "\(type)"
        let taken = Set(names.values)
        let others = (2...).lazy.map { "\(name) (\($0))" }
        return taken.contains(name) ? others.first { !taken.contains($0) } ?? name : name
    }

    private static func scalarSample(of type: Any.Type) -> [UInt8]? {
        switch type {
        case is any FixedWidthInteger.Type: encoded(0)
        case is Double.Type: encoded(0.0)
        case is Float.Type: encoded(Float(0))
        case is Decimal.Type: encoded(Decimal.zero)
        case is Bool.Type: encoded(false)
        case is String.Type: encoded("")
        default: nil
        }
    }

    /// Describes an enum; false if the type is not an enum, or if its cases cannot be found out.
    private func describeCases(of type: any Decodable.Type, named name: String) -> Bool {
        guard let count = EnumCases.count(of: type) else { return false }
        if let type = type as? any (RawRepresentable & Codable).Type { return describeRawValues(of: type, named: name) }
        return recordCases(of: type, count, named: name)
    }

    /// Describes an enum with raw values, unless it also decodes other values.
    private func describeRawValues<T: RawRepresentable & Codable>(of type: T.Type, named name: String) -> Bool {
        guard let cases = EnumCases.values(of: type), !Self.reads(type, Self.otherValue(than: cases)) else {
            return false
        }
        let values = cases.map { "\($0.rawValue)" }
        note(.rawValues(of: describe(T.RawValue.self), values), Self.encoded(cases[0]), of: name)
        return true
    }

    /// Returns an encoded string or number that is not the raw value of any of `cases`.
    private static func otherValue<T: RawRepresentable>(than cases: [T]) -> [UInt8] {
        if T.RawValue.self == String.self { return encoded("\0") ?? [] }
        let taken = Set(cases.map { "\($0.rawValue)" })
        return (0...taken.count).first { !taken.contains("\($0)") }.flatMap { encoded($0) } ?? []
    }

    /// Describes an enum by the values that its `init(from:)` asks for in each case.
    private func recordCases<T: Decodable>(of type: T.Type, _ count: Int, named name: String) -> Bool {
        var records: [TypeRecord] = []
        // The second pass has a sample of the type, for recursive cases.
        for _ in 0..<2 {
            records = (0..<count).map { TypeRecord(self, case: $0, of: count) }
            for record in records {
                let value = try? T(from: RecordingDecoder(record: record))
                record.isWhole = value != nil
                if samples[name] == nil, let value = value as? any Encodable { samples[name] = Self.encoded(value) }
            }
        }
        let cases = records.compactMap(\.asCase)
        guard cases.count == count else { return false }
        shapes[name] = .cases(cases)
        return true
    }

    /// Describes a type by the values that its `init(from:)` asks for.
    private func record<T: Decodable>(_ type: T.Type, named name: String) {
        var best: TypeRecord?
        for attempt in TypeRecord.Attempt.allCases {
            let record = TypeRecord(self, attempt)
            let value = try? T(from: RecordingDecoder(record: record))
            record.isWhole = value != nil
            if best == nil || record.isWhole { best = record }
            if let value = value as? any Encodable { samples[name] = Self.encoded(value) }
            if record.isWhole { break }
        }
        shapes[name] = best?.shape
        samples[name] = ([samples[name]].compactMap(\.self) + Self.arrays).first { Self.reads(type, $0) }
    }

    /// An empty array, which a collection such as `Data` can read, and a pair of zeros for `Duration` and ranges.
    private static let arrays = [[WireTag.array.rawValue, 0], [WireTag.array.rawValue, 2, 0, 0]]

    private static func reads<T: Decodable>(_ type: T.Type, _ bytes: [UInt8]) -> Bool {
        bytes.withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            return (try? reader.read(type)) != nil
        }
    }

    package static func encoded(_ value: some Encodable) -> [UInt8]? {
        var writer = WireWriter()
        do {
            try writer.write(value)
            return writer.bytes
        } catch {
            return nil
        }
    }
}

// MARK: - Containers

extension Sequence {
    fileprivate static var elementType: Any.Type { Element.self }
}

private protocol OptionalType {
    static var wrapped: Any.Type { get }
}

extension Optional: OptionalType {
    fileprivate static var wrapped: Any.Type { Wrapped.self }
}

/// A type that has the encoding of a standard collection, and is no ``StateCollection``.
package protocol ShapedCollection {
    static var shape: StateCollectionShape { get }
}

extension Array: ShapedCollection {
    package static var shape: StateCollectionShape { .array(Element.self) }
}

extension Set: ShapedCollection {
    package static var shape: StateCollectionShape { .set(Element.self) }
}

extension Dictionary: ShapedCollection {
    package static var shape: StateCollectionShape { .map(key: Key.self, value: Value.self) }
}
