/// The identity of a replicated actor: a group or a sharded actor, and for an actor by key, the key.
///
/// ```swift
/// let inventory = try Inventory.resolve(id: "inventory", using: client.actorSystem)
/// ```
///
/// `LockstepShards` adds `ActorID("carts", key: id)`.
public struct ActorID: Hashable, Sendable, Codable, ExpressibleByStringInterpolation, CustomStringConvertible {
    /// The name under which the actor is hosted.
    public let group: GroupID
    package let key: Key?

    /// The key of an actor by key.
    package struct Key: Hashable, Sendable, Codable {
        /// The key, encoded as an argument.
        package let bytes: [UInt8]
        /// The key's position, which decides its shard.
        package let position: UInt64

        package init(bytes: [UInt8], position: UInt64) {
            self.bytes = bytes
            self.position = position
        }
    }

    private enum CodingKeys: CodingKey { case group, key }

    /// Names a group or a sharded actor, which need not exist yet.
    public init(_ group: GroupID) { self.init(group: group, key: nil) }

    /// Names a group or a sharded actor, which need not exist yet.
    public init(stringLiteral name: String) { self.init(GroupID(name)) }

    package init(group: GroupID, key: Key?) {
        self.group = group
        self.key = key
    }

    /// Throws if the key could not be encoded. No value has an empty encoding, so empty bytes stand for that failure.
    package func checkKey() throws(LockstepError) {
        guard key?.bytes.isEmpty == true else { return }
        throw LockstepError(
            .encodingFailed, "A key of \"\(group)\" cannot be encoded. Check its `encode(to:)` and `keyBytes`.")
    }

    /// Encodes the group and the key.
    public func encode(to encoder: any Encoder) throws {
        ReferenceScope.current?.noteReference()
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(group, forKey: .group)
        try container.encodeIfPresent(key, forKey: .key)
    }

    /// The name, and the position of the key if there is one, such as `carts#3f2504e04f8941d3`.
    public var description: String { key.map { "\(group)#\(String($0.position, radix: 16))" } ?? group.name }
}
