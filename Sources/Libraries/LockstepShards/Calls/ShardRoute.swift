extension ActorID {
    /// Names the actor of one key.
    ///
    /// ```swift
    /// let cart = try Cart.resolve(id: ActorID("carts", key: id), using: client.actorSystem)
    /// ```
    ///
    /// If the key cannot be encoded, the calls of the reference throw `encodingFailed`.
    public init(_ name: GroupID, key: some ShardKey) {
        // No value has an empty encoding, so `checkKey` recognizes the failure.
        let encoded = try? Key(bytes: WireWriter.bytes(of: key), position: key.digest)
        self.init(group: name, key: encoded ?? Key(bytes: [], position: 0))
    }
}

/// The parts that all handles and references of one `host`, or of one client, share.
final class ShardRoute<Replica: ReplicatedActor>: ReferenceRoute {
    let schema: ActorSchema
    let groups: ShardGroups<Replica>
    let router: ShardRouter
    /// The `callTimeout` of the node or the client, in nanoseconds.
    let usualTimeout: Int64
    let referenceMethods = ReferenceMethods()

    init(_ groups: ShardGroups<Replica>, _ schema: ActorSchema, timeout: Duration, injectedBug: ShardBug? = nil) {
        self.schema = schema
        self.groups = groups
        router = ShardRouter(groups, injectedBug: injectedBug)
        usualTimeout = timeout.nanoseconds
    }

    private var shards: Shards<Replica> { Shards(self) }

    var isDeleted: Bool { groups.isDeleted }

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
