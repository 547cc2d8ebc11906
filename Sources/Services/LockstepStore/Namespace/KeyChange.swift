import LockstepShards

/// A change of a key, as watches and triggers receive it.
@Wire
public struct KeyChange: Codable, Sendable {
    /// The ways in which a key changes.
    public enum Kind: String, Codable, Sendable {
        /// The key has a new value or a new deadline.
        case stored
        /// A call has removed the key, or the last element of its container.
        case removed
        /// The key's time to live has ended.
        case expired
    }

    let storedKey: Key
    /// The way in which the key has changed.
    public let kind: Kind
    /// The version of the change.
    public let version: Version
    private let string: ByteString?

    init(_ key: Key, to value: Value?, in version: Version, removal: Kind) {
        storedKey = key
        kind = value == nil ? removal : .stored
        self.version = version
        string = value.flatMap(StringValue.init)?.whole
    }

    /// The key. Bytes that are not UTF-8, which a Redis client may use, are replaced by U+FFFD.
    public var key: String { storedKey.name.description }

    /// Returns the new value; nil if the key is gone, or holds a container of the Redis commands.
    ///
    /// - Throws: ``StoreError/undecodable(key:type:)``.
    public func value<Value: StoreValue>(as type: Value.Type = Value.self) throws(StoreError) -> Value? {
        guard let string else { return nil }
        guard let value = Value(storedBytes: string.bytes) else { throw .undecodable(key: key, type: "\(type)") }
        return value
    }
}

/// A replicated actor that a trigger calls: see ``Namespace/addTrigger(_:prefix:calling:)``.
public protocol KeyChangeReceiver: ReplicatedActor {
    /// Takes one change, as an update. If the method throws, the node logs the error, and the next change follows.
    distributed func receive(_ change: KeyChange) throws
}
