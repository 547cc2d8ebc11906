/// A handle, as encodings and schemas see it: only its ``ActorID`` is stored, compared and hashed.
@_documentation(visibility: internal)
public protocol ActorNaming: Codable, Hashable, Sendable {
    /// The type of the named actor.
    static var namedType: Any.Type { get }

    /// The type of the actor's key; nil for a handle without a key.
    static var keyType: Any.Type? { get }

    /// The name under which the actor is hosted, and its key if it has one.
    var actorID: ActorID { get }
}

extension ActorNaming {
    /// Nil, because only the handle of an actor by key has a key.
    public static var keyType: Any.Type? { nil }

    /// Encodes the actor's name and key. The handle's time limit and consistency are not encoded.
    public func encode(to encoder: any Encoder) throws {
        let id = actorID
        try id.checkKey()
        var container = encoder.singleValueContainer()
        try container.encode(id)
    }

    /// Returns true if two handles name the same actor.
    public static func == (one: Self, other: Self) -> Bool { one.actorID == other.actorID }

    /// Hashes the actor's name and key.
    public func hash(into hasher: inout Hasher) { hasher.combine(actorID) }
}
