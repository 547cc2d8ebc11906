import FoundationEssentials

/// A function that returns the actor's calls inside the arguments of a message between shards.
package typealias InnerCalls = @Sendable (UnsafeRawBufferPointer) throws -> [(method: UInt32, arguments: [UInt8])]

/// The types of a method's parameters. Schemas are compared by the names of their types, so any two values are equal.
package struct ParameterTypes: Sendable, Hashable {
    package var types: [any (Decodable & Sendable).Type] = []
    package var result: Any.Type?
    package var innerCalls: InnerCalls?

    private static let plainTypes: [Any.Type] = [
        Bool.self, Int.self, Int32.self, Int64.self, UInt.self, UInt8.self, UInt32.self, UInt64.self, Double.self,
        String.self, [UInt8].self, Blob.self, Data.self, UUID.self, Date.self, Decimal.self,
    ]

    /// True if all types decode all that they encode, in every build.
    package var arePlain: Bool {
        types.allSatisfy { type in Self.plainTypes.contains { $0 == type } }
    }

    /// Decodes the arguments of a call and drops them.
    package func check(_ arguments: UnsafeRawBufferPointer) throws {
        var reader = WireReader(arguments)
        for type in types { _ = try reader.read(type) }
        try reader.finish()
    }

    package static func == (one: Self, other: Self) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}

extension ActorSchema.Method {
    /// Returns the first key of a call as text; nil if the method names no key, or the arguments cannot be decoded.
    package func describeKey(in arguments: [UInt8]) -> String? {
        guard let name = keys?.first, let place = parameterNames?.firstIndex(of: name) else { return nil }
        return arguments.withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            // The key only adds to a message.
            let values = try? parameters.types.prefix(place + 1).map { type -> any Sendable in try reader.read(type) }
            return values?.last.map { "\($0)" }
        }
    }
}
