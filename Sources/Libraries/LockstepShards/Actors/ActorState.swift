/// The variables of one ``KeyedActor``, as its shard stores them. `@Replicated(key:)` generates the conforming types.
///
/// Each field is encoded as an optional, so that a later release can add a variable, which then has its initial value.
@_documentation(visibility: internal)
public protocol ActorState: WireCodable, WireDescribed, Sendable {
    /// Creates the state with the declared initial values.
    init()
}

extension ActorState {
    /// Always throws, because only Lockstep's own encoding stores an actor.
    public init(from decoder: any Decoder) throws { throw WireError.ambiguous(type: "\(Self.self)") }

    /// Always throws, because only Lockstep's own encoding stores an actor.
    public func encode(to encoder: any Encoder) throws { throw WireError.ambiguous(type: "\(Self.self)") }

    /// Accepts a variable that can be stored.
    public static func require(_ variable: some Codable & Sendable) {}

    /// Refuses any other variable.
    @available(*, unavailable, message: "a variable of an actor by key must be 'Codable & Sendable'")
    public static func require<Value>(_ variable: Value) {}

    /// Returns the type of a field in the encoding.
    @inlinable public static func encodedType<Value>(of field: Value) -> Value?.Type { Value?.self }
}
