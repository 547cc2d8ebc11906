extension ActorID {
    /// Names the actor of one key.
    ///
    /// ```swift
    /// let cart = try Cart.resolve(id: ActorID("carts", key: id), using: client.actorSystem)
    /// ```
    ///
    /// If the key cannot be encoded, the calls of the reference throw `encodingFailed`.
    public init(_ name: GroupID, key: some ShardKey) {
        // No value has an empty encoding, so a call recognizes the failure.
        let encoded = try? Key(bytes: WireWriter.bytes(of: key), position: key.digest)
        self.init(group: name, key: encoded ?? Key(bytes: [], position: 0))
    }
}

extension Shards {
    /// The actor system of this node or client, with which references are resolved.
    public var actorSystem: LockstepSystem { groups.actorSystem }

    /// The scope in which results are decoded.
    package var referenceScope: ReferenceScope { groups.referenceScope }

    /// Finds the shards that a node hosts. Code that the shards keep uses this, because a handle would keep the shards alive.
    package init(_ name: GroupID, hostedBy system: LockstepSystem) async throws {
        guard let route = try await system.route(to: name, as: Replica.self) as? ShardRoute<Replica> else {
            throw LockstepError(
                .groupNotHosted,
                "This node does not host the shards of \"\(name)\". Wait until `node.host` has returned.")
        }
        self = route.shards
    }
}

/// A sharded actor, as references call it.
final class ShardRoute<Replica: ReplicatedActor>: ReferenceRoute {
    let schema: ActorSchema
    let referenceMethods = ReferenceMethods()
    fileprivate let shards: Shards<Replica>

    init(_ shards: Shards<Replica>, _ schema: ActorSchema) {
        self.shards = shards
        self.schema = schema
    }

    var actorType: Any.Type? { Replica.self == DynamicActor.self ? nil : Replica.self }

    nonisolated(nonsending) func result<Value: Codable & Sendable>(of call: ReferenceCall) async throws -> Value {
        let keys = try keys(of: call)
        if call.method.isQuery { return try await shards.query(keys, call.number) { try call.encode(into: &$0) } }
        return try await shards.update(keys, call.number) { try call.encode(into: &$0) }
    }

    nonisolated(nonsending) func run(_ call: ReferenceCall) async throws {
        let keys = try keys(of: call)
        if call.method.isQuery { return try await shards.query(keys, call.number) { try call.encode(into: &$0) } }
        return try await shards.update(keys, call.number) { try call.encode(into: &$0) }
    }

    private func keys(of call: ReferenceCall) throws -> NamedKeys {
        guard let places = call.method.keyPlaces else {
            throw LockstepError(
                .unsupported,
                "\(schema.type).\(call.method.name) names no key, and \"\(shards.id)\" has shards. Call it through the handle's `all`."
            )
        }
        var keys = NamedKeys()
        if let key = call.key { keys = keys.adding(KeyPosition(rawValue: key.position)) }
        for place in places where place < call.arguments.count {
            if let key = call.arguments[place] as? any ShardKey {
                keys = keys.adding(key)
            } else if let sequence = call.arguments[place] as? any Sequence, let all = sequence.shardKeys {
                for key in all { keys = keys.adding(key) }
            } else {
                throw LockstepError(
                    .schemaMismatch,
                    "Argument \(place + 1) of \(schema.type).\(call.method.name) is a key of \"\(shards.id)\". Let its type conform to `ShardKey`."
                )
            }
        }
        return keys
    }
}

extension Sequence {
    /// The elements; nil unless they are keys.
    fileprivate var shardKeys: [any ShardKey]? { Array(self) as? [any ShardKey] }
}
