/// The types of a method's parameters. Schemas are compared by the names of their types, so any two values are equal.
struct ParameterTypes: Sendable, Hashable {
    var types: [any (Decodable & Sendable).Type] = []

    /// Decodes the arguments of a call and drops them.
    func check(_ arguments: UnsafeRawBufferPointer) throws {
        var reader = WireReader(arguments)
        for type in types { _ = try reader.read(type) }
        try reader.finish()
    }

    static func == (one: Self, other: Self) -> Bool { true }

    func hash(into hasher: inout Hasher) {}
}
