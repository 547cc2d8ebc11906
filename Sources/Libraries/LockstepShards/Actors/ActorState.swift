/// The variables of one ``KeyedActor``, as its shard stores them. `@Replicated(key:)` generates the conforming types.
///
/// Each field is encoded as an optional, so that a later release can add a variable, which then has its initial value.
@_documentation(visibility: internal)
public protocol ActorState: WireCodable, WireDescribed, Sendable {
    /// A struct with an ``ActorIndex`` for each variable that is marked ``Indexed()``, under the variable's name.
    associatedtype LockstepIndexes

    /// The indexes by their names.
    static var lockstepIndexes: LockstepIndexes { get }

    /// Adds each of the ``lockstepIndexes`` to a list.
    static func addIndexes(to indexes: inout ActorIndexes<Self>)

    /// Creates the state with the declared initial values.
    init()

    /// True if the actor has a method that is marked ``Creates()``.
    static var needsCreation: Bool { get }

    /// The hashes of the long variables.
    var hashes: VariableHashes { get }

    /// Brings ``hashes`` up to date. Throws if a value that differs from a previous state cannot be encoded and decoded again.
    mutating func noteChanges(since previous: Self) throws

    /// Gives each variable its initial value whose `@Since` is above the group's level.
    mutating func resetLaterVariables(in system: LockstepSystem)
}

extension ActorState {
    /// Nothing, for a state without indexes.
    public static var lockstepIndexes: Void { () }

    /// Does nothing, for a state without indexes.
    public static func addIndexes(to indexes: inout ActorIndexes<Self>) {}

    /// False, for the state of an earlier release, which runs no method.
    public static var needsCreation: Bool { false }

    /// Does nothing, for the state of an earlier release.
    public mutating func noteChanges(since previous: Self) throws {}

    /// Does nothing, for a state without such variables.
    @inlinable public mutating func resetLaterVariables(in system: LockstepSystem) {}

    /// Returns a variable's value; nil if it has the hash of the initial value.
    public func unlessInitial<Value>(_ value: Value, at variable: Int, _ initial: Value) -> Value? {
        if StoredBits.areEqual(value, initial) { return nil }
        // The compiler has reported a type that is not `Codable`.
        guard let one = value as? any Codable, let other = initial as? any Codable else { return value }
        return hashes.hash(of: one, at: variable) == VariableHashes().hash(of: other, at: variable) ? nil : value
    }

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
