/// The defaults of the values in the cases of an actor's `Effect`, which the synthesized `Codable` does not use.
package struct EffectDefaults: Sendable {
    /// The encoded defaults, by the name of the case and then of the value.
    package var values: [String: [String: [UInt8]]] = [:]

    package init() {}

    /// Returns an encoded effect of an earlier release with the values that its case has gained since.
    package func complete(_ effect: [UInt8]) throws -> [UInt8] {
        var cases = try Self.fields(of: effect)
        for (name, given) in cases {
            let all = try Self.fields(of: given).merging(values[name] ?? [:]) { given, _ in given }
            cases[name] = TypeDescription.map(all)
        }
        return TypeDescription.map(cases) ?? effect
    }

    private static func fields(of value: [UInt8]) throws -> [String: [UInt8]] {
        try value.withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            var fields: [String: [UInt8]] = [:]
            for _ in 0..<(try reader.readFields().left) {
                let name = try reader.read(String.self)
                let start = reader.offset
                try reader.skip()
                fields[name] = Array(bytes[start..<reader.offset])
            }
            return fields
        }
    }
}
