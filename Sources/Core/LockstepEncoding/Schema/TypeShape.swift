/// The encoded structure of a type, as far as it matters to members that run different releases.
///
/// Types refer to each other by name, so that a type may hold itself. A type without a shape, such as `Int`, is
/// identified by its name alone.
@_documentation(visibility: internal)
public enum TypeShape: Sendable, Hashable, Codable {
    /// A value of another type, with nothing around it.
    case single(String)
    /// Nil, or a value.
    case optional(String)
    /// An array, with its element type.
    case array(String)
    /// A set, with its element type.
    case set(String)
    /// A dictionary, with its key and value types.
    case dictionary(key: String, value: String)
    /// A struct, or a class. There may be more fields if it is not whole.
    case fields([Field], isWhole: Bool)
    /// An enum with the values of each case.
    case cases([Case])
    /// An enum with raw values: their type, and the values.
    case rawValues(of: String, [String])

    /// One field.
    public struct Field: Sendable, Hashable, Codable {
        /// The name in the encoding.
        public let name: String
        /// The name of the type.
        public let type: String
    }

    /// One case of an enum.
    public struct Case: Sendable, Hashable, Codable {
        /// The name in the encoding.
        public let name: String
        /// The case's associated values.
        public let fields: [Field]
    }
}
