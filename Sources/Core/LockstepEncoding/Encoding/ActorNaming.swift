/// A handle, as encodings and schemas see it. Only the name and the key of its actor are stored, compared and hashed.
@_documentation(visibility: internal)
public protocol ActorNaming: Codable, Hashable, Sendable, CustomStringConvertible {
    /// The stored form of a handle: an ``ActorID`` without a key, or a ``KeyedName``.
    typealias ActorName = Codable & Hashable & CustomStringConvertible

    /// The type of the named actor.
    static var namedType: Any.Type { get }

    /// The type of ``actorName``. As an associated type, it would add errors in generated code to the error for a wrong type of key.
    static var storedType: Any.Type { get }

    /// The name under which the actor is hosted, and its key if it has one.
    var actorName: any ActorName { get }
}

extension ActorNaming {
    /// The type that a handle without a key stores.
    public static var storedType: Any.Type { ActorID.self }

    /// Encodes the actor's name and key. The handle's time limit and consistency are not encoded.
    public func encode(to encoder: any Encoder) throws {
        ReferenceScope.current?.noteReference()
        var container = encoder.singleValueContainer()
        try container.encode(actorName)
    }

    /// Returns true if two handles name the same actor.
    public static func == (one: Self, other: Self) -> Bool {
        AnyHashable(one.actorName) == AnyHashable(other.actorName)
    }

    /// Hashes the actor's name and key.
    public func hash(into hasher: inout Hasher) { actorName.hash(into: &hasher) }

    /// The actor's name and key, such as `accounts["ann"]`.
    public var description: String { actorName.description }
}

/// The stored form of the handle of an actor by key. The key keeps its type, so that releases can compare it.
@_documentation(visibility: internal)
public struct KeyedName<Key: Codable & Hashable>: Codable, Hashable, CustomStringConvertible {
    package let group: GroupID
    package let key: Key

    package init(group: GroupID, key: Key) {
        self.group = group
        self.key = key
    }

    /// The name and the key, such as `accounts["ann"]`.
    public var description: String { "\(group)[\(String(reflecting: key))]" }
}
