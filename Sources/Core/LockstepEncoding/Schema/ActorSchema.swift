/// The methods and properties of a replicated actor, and the types in them. They must be compatible on every member of
/// a group.
@_documentation(visibility: internal)
public struct ActorSchema: Sendable, Hashable, Codable {
    /// The actor's type.
    public let type: String
    /// The actor's release level: the argument of ``Replicated(level:)``.
    public let level: Int
    /// The methods, in the order of the source.
    public let methods: [Method]
    /// The types of the replicated properties, by the properties' names.
    public let properties: [String: String]
    /// The names of the keyed maps; nil if the actor has none.
    package var keyedMaps: [KeyedMapNames]?
    /// The names of the other properties that are marked `@Migrated`; nil if the actor has none.
    package var migratedProperties: [KeyedMapNames]?
    /// The variables of an actor by key; nil for any other actor.
    package var variables: ActorVariables?
    /// The levels to which a ``Migration(to:)`` leads; nil if the actor has none.
    package var migrationLevels: [Int]?
    /// The shapes of the types, by name.
    public let types: [String: TypeShape]
    /// True if the actor is ``ViewAware``, and so is told of view changes.
    public let isViewAware: Bool
    /// The name of the type of the published changes; nil if the actor publishes none. Members do not compare it.
    public package(set) var change: String?
    /// The names of the cases of each enum with raw values, in the order of those values.
    public package(set) var caseNames: [String: [String]]?
    package var local = LocalSchema()

    private enum CodingKeys: CodingKey {
        case type, level, methods, properties, keyedMaps, migratedProperties, variables, migrationLevels, types,
            isViewAware, change,
            caseNames
    }

    /// Describes an actor.
    public init(
        type: String, level: Int = 1, methods: [Method], properties: [String: String] = [:],
        types: [String: TypeShape] = [:], isViewAware: Bool = false
    ) {
        self.type = type
        self.level = level
        self.isViewAware = isViewAware
        self.methods = methods
        self.properties = properties
        self.types = types
    }

    /// One `distributed func`.
    public struct Method: Sendable, Hashable, Codable {
        /// The stable number that travels with a call: ``ActorSchema/number(of:)`` of its name, or of the old one if
        /// it is renamed; ``ActorSchema/number(of:taking:)`` if other methods have the name, too.
        public let number: UInt32
        /// The full name, such as `receive(_:of:)`.
        public let name: String
        /// The full name in earlier releases, if it was another one.
        public let oldName: String?
        /// The method's kind, which decides how its calls run.
        public let kind: Kind
        /// True if the method is marked ``Query()``.
        public var isQuery: Bool { kind == .query }
        /// The names of the types of the arguments and, last, of the result. Types that are spelled in two ways have
        /// one name.
        public let signature: [String]
        /// The name of the type of the errors, if the method names one.
        public let failure: String?
        /// The names that the parameters have inside the method; nil if there is none.
        public package(set) var parameterNames: [String]?
        /// The names of the parameters that choose the shard; nil unless the method is marked `@Keyed`.
        public let keys: [String]?
        /// The types of the parameters, in the process that has the actor; none in a schema that was received.
        package var parameters = ParameterTypes()
        /// The forms that omit default values, from the longest to the shortest; nil if there is none.
        package var shorterForms: [ShorterForm]?

        private enum CodingKeys: CodingKey {
            case number, name, oldName, kind, signature, failure, parameterNames, keys, shorterForms
        }

        /// The ways in which a method's calls run.
        public enum Kind: String, Sendable, Hashable, Codable {
            /// The method runs on every replica, in one order.
            case update
            /// The method is marked ``Query()``, and changes nothing.
            case query
            /// The method is marked ``Direct()``, and runs at the member that is called.
            case direct
        }

        /// Describes a method.
        public init(
            number: UInt32, name: String, oldName: String? = nil, kind: Kind, signature: [String],
            failure: String? = nil, keys: [String]? = nil
        ) {
            self.number = number
            self.name = name
            self.oldName = oldName
            self.kind = kind
            self.signature = signature
            self.failure = failure
            self.keys = keys
        }
    }

    /// The number of a method, which survives reordering: the 32-bit FNV-1a hash of its full name.
    public static func number(of name: some StringProtocol) -> UInt32 { FNV1a.hash32(name.utf8) }

    /// Formats a method's number for messages, where its name is not known.
    package static func text(ofNumber number: UInt32) -> String {
        RuntimeMethod.name(of: number) ?? "0x\(String(number, radix: 16))"
    }

    /// The number of a method if other methods have its full name, too, and take other types.
    ///
    /// - Parameters:
    ///   - name: The full name, such as `add(_:)`.
    ///   - types: The types of the parameters, as the source spells them.
    public static func number(of name: some StringProtocol, taking types: some Sequence<String>) -> UInt32 {
        number(of: "\(name)(\(types.joined(separator: ",")))")
    }
}

extension ActorSchema.Method {
    /// The method's name without its argument labels.
    package var baseName: String { String(name.prefix { $0 != "(" }) }
}
