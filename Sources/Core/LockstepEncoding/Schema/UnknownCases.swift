/// Finds the enum cases in a call that an older release lacks, by the schema of that release.
package struct UnknownCases: Sendable {
    private struct Found: Error {
        let words: String
    }

    private let types: [String: TypeShape]
    /// The methods of the older release whose parameters have gained cases.
    private let methods: [UInt32: ActorSchema.Method]

    /// Returns nil if no parameter has gained a case.
    package init?(to older: ActorSchema, from newer: ActorSchema) {
        let newerMethods = newer.methodsByNumber
        types = older.types
        methods = older.methodsByNumber.filter { number, method in
            var comparison = TypeComparison(older, newer, here: "older", there: "newer", TypeComparison.Rules())
            return zip(method.signature.dropLast(), newerMethods[number]?.signature ?? []).contains {
                comparison.difference($0, $1, of: method.name) != nil
            }
        }
        if methods.isEmpty { return nil }
    }

    /// Returns the method's name and the first unknown case in its arguments, in words; nil if there is none.
    package func first(in arguments: UnsafeRawBufferPointer, of number: UInt32) -> (method: String, words: String)? {
        guard let method = methods[number] else { return nil }
        var reader = WireReader(arguments)
        do {
            for type in method.signature.dropLast() { try read(type, from: &reader) }
            return nil
        } catch {
            // The replicas refuse malformed arguments themselves.
            return (error as? Found).map { (method.name, $0.words) }
        }
    }

    private func read(_ type: String?, from reader: inout WireReader) throws {
        guard let type = type.map(types.withoutWrappers), let shape = types[type] else { return try reader.skip() }
        var content = reader
        let head = try content.readPresentHead()
        try content.descend()
        switch (shape, head) {
        case (.optional(let wrapped), _):
            return try reader.readContents { try read(wrapped, from: &$0) }
        case (.array(let element), .array(let count)), (.set(let element), .set(let count)):
            for _ in 0..<count { try read(element, from: &content) }
        case (.dictionary(let key, let value), .map(let count)):
            for _ in 0..<count {
                try read(key, from: &content)
                try read(value, from: &content)
            }
        case (.fields(let fields, _), .map):
            return try read(fields: fields, from: &reader)
        case (.cases(let cases), .map(1)):
            let name = try content.read(String.self)
            guard let known = cases.first(where: { $0.name == name }) else { throw found(name, of: type) }
            try read(fields: known.fields, from: &content)
        case (.rawValues(_, let values), _):
            guard let value = try Self.rawValue(head, &content) else { return try reader.skip() }
            guard values.contains(value) else { throw found(value, of: type) }
        default:
            return try reader.skip()
        }
        reader.offset = content.offset
    }

    private func read(fields: [TypeShape.Field], from reader: inout WireReader) throws {
        var content = reader
        for _ in 0..<(try content.readFields().left) {
            let name = try content.read(String.self)
            try read(fields.first { $0.name == name }?.type, from: &content)
        }
        reader.offset = content.offset
    }

    /// Returns a raw value as a schema spells it.
    private static func rawValue(_ head: WireHead, _ content: inout WireReader) throws -> String? {
        switch head {
        case .string(let count): String(decoding: try content.readRaw(count), as: UTF8.self)
        case .unsigned(let value): "\(value)"
        case .negative(let complement): "\(-1 - Int128(complement))"
        case .double(let bits): "\(Double(bitPattern: bits))"
        case .float(let bits): "\(Float(bitPattern: bits))"
        default: nil
        }
    }

    private func found(_ name: String, of type: String) -> Found { Found(words: "the case \"\(name)\" of \(type)") }
}
