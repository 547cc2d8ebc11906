// Overloads for keys, maps and results of the wrong types. The user's line gets one error, and the generated code must not add others.

extension NamedKeys {
    /// Accepts the type of a key.
    public static func require(_ type: (some ShardKey).Type) {}

    /// Accepts the type of several keys.
    public static func require(_ type: (some Sequence<some ShardKey>).Type) {}

    /// Refuses any other type.
    @available(
        *, unavailable, message: "a parameter named in '@Keyed' must be a 'ShardKey', or a sequence of such keys"
    )
    public static func require<Key>(_ type: Key.Type) {}

    /// Fails the call, for a key that is no ``ShardKey``.
    @_disfavoredOverload
    public consuming func adding<Key>(_ key: Key) -> NamedKeys {
        failure = LockstepError(.unsupported, "Keys must conform to 'ShardKey', and \(Key.self) does not.")
        return self
    }
}

extension KeyedMapVisit {
    /// Refuses a map whose type has an error.
    @available(*, unavailable, message: "the property must be a 'KeyedMap' of 'LockstepShards'")
    public mutating func visit<Map>(_ map: inout Map, named name: String) {}
}

extension KeyedMapForm<Int, Int> {
    /// Refuses a map whose type has an error.
    @available(*, unavailable, message: "the property must be a 'KeyedMap' of 'LockstepShards'")
    public init<Actor: ReplicatedActor, Map>(_ name: String, _ map: (isolated Actor) -> Map) {
        self.init(name: name, migrations: [])
    }
}

extension Shards {
    /// Always throws, for a result that cannot be encoded.
    @_documentation(visibility: internal)
    public nonisolated(nonsending) func update<Result>(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Result { throw Self.notCodable(Result.self) }

    /// Always throws, for a result that cannot be encoded.
    @_documentation(visibility: internal)
    public nonisolated(nonsending) func query<Result>(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Result { throw Self.notCodable(Result.self) }

    private static func notCodable(_ type: Any.Type) -> LockstepError {
        LockstepError(.unsupported, "Results must be 'Codable', and \(type) is not.")
    }
}
