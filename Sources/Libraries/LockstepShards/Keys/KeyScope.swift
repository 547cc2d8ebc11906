import Glibc

/// The keys that the running method of a sharded actor may use.
///
/// A ``KeyedMap`` is a value that knows no actor, so it finds the scope through its thread. This type holds that unsafe reference.
@usableFromInline
final class KeyScope {
    /// The most keys that are searched one by one. For so few keys, building a set takes longer.
    private static let searchedKeysMax = 16
    /// The thread-local variable that holds the scope of the running method.
    private static let current = {
        var key = pthread_key_t()
        pthread_key_create(&key, nil)
        return key
    }()

    /// The keys that a method may use beside those that it has named.
    enum Reach {
        case named
        case slots(of: Shard)
        case all
    }

    @exclusivity(unchecked) private var keys = NamedKeys()
    @exclusivity(unchecked) private var reach = Reach.named
    /// The further keys of a call that names more than ``searchedKeysMax`` keys; otherwise nil.
    @exclusivity(unchecked) private var many: Set<UInt64>?
    /// The error of the first step that was refused.
    @exclusivity(unchecked) private var failure: (any Error)?
    /// The number of methods that have begun in this scope.
    @exclusivity(unchecked) private(set) var runs = 0
    /// The key of a running `withOwner`.
    var owner: UInt64?
    /// Nil unless an optimistic read may want to validate its copies.
    @exclusivity(unchecked) var writes: RecentWrites?
    /// The queries that wait for the updates of keys; nil unless the actor is a shard.
    @exclusivity(unchecked) var waiters: StateWaiters?

    @usableFromInline
    func noteWrite(of key: UInt64) {
        waiters?.wake(after: .update(of: key))
        writes?.note(key)
        if writes?.isFull == true { writes = nil }
    }

    /// Notes that the running method has removed entries without naming them.
    static func noteWriteOfAllKeys() { ofThisThread?.writes = nil }

    /// True while a method runs in this scope.
    var isActive: Bool { Self.ofThisThread === self }

    /// The keys to which the work of the running code belongs; nil if it belongs to the shard.
    var owners: [UInt64]? {
        if let owner { return [owner] }
        guard isActive, case .named = reach, keys.first != nil else { return nil }
        return keys.inOrder
    }

    /// Restricts this thread to some keys until ``end()``.
    @usableFromInline
    func begin(_ keys: NamedKeys) {
        many = keys.others.count > Self.searchedKeysMax ? Set(keys.others) : nil
        self.keys = keys
        runs &+= 1
        pthread_setspecific(Self.current, Unmanaged.passUnretained(self).toOpaque())
    }

    /// Ends the restriction, and throws if an access was refused.
    @usableFromInline
    func end() throws {
        pthread_setspecific(Self.current, nil)
        if let failure = failure.take() { throw failure }
    }

    func takeFailure() -> (any Error)? { failure.take() }

    /// Lets the running method fail when it ends.
    @usableFromInline
    func fail(_ error: @autoclosure () -> LockstepError) { if failure == nil { failure = error() } }

    private func keyNotNamed(_ violation: String) -> LockstepError {
        LockstepError(
            .keyNotNamed,
            """
            The method \(violation). Pass each key as an argument, and name that \
            parameter in `@Keyed(by:)`. Only a query without keys may read a whole map.
            """)
    }

    /// Runs `body` with further keys, inside or outside a method that has named some.
    func widen<Value>(to reach: Reach, _ body: () throws -> Value) throws -> Value {
        let former = exchange(&self.reach, with: reach)
        defer { self.reach = former }
        return try Self.ofThisThread == nil ? run(NamedKeys(), body) : body()
    }

    /// Runs a method that may use only some keys.
    @inlinable
    func run<Value>(_ keys: NamedKeys, _ method: () throws -> Value) throws -> Value {
        begin(keys)
        let value: Value
        do {
            value = try method()
        } catch {
            try end()
            throw error
        }
        try end()
        return value
    }

    /// Returns whether the running method may use the keys with a digest.
    func permits(_ digest: UInt64) -> Bool {
        switch reach {
        case .all: true
        case .slots(let shard): shard.isLocal(Slot.of(digest: digest)) || isNamed(digest)
        case .named: isNamed(digest)
        }
    }

    private func isNamed(_ digest: UInt64) -> Bool {
        if digest == keys.first { return true }
        if let many { return many.contains(digest) }
        return keys.others.contains(digest)
    }

    /// True if the running method may use every key.
    static var reachesAll: Bool { if case .all = ofThisThread?.reach { true } else { false } }

    private static var ofThisThread: KeyScope? {
        pthread_getspecific(current).map { Unmanaged<KeyScope>.fromOpaque($0).takeUnretainedValue() }
    }

    /// Returns whether the running method may use a key; nil outside the methods of a sharded actor.
    ///
    /// - Parameter digest: Nil if the key cannot be encoded.
    @usableFromInline
    static func permits(_ digest: UInt64?, toChange: Bool = false, name: () -> String) -> Bool? {
        guard let scope = ofThisThread else { return nil }
        if let digest, scope.permits(digest) {
            if toChange { scope.noteWrite(of: digest) }
            return true
        }
        scope.fail(scope.keyNotNamed("has used the key \(name().prefix(ShardLog.quotedKeyLength)) without naming it"))
        return false
    }

    /// Returns whether the running code may visit or count all entries.
    @usableFromInline
    static func permitsAll() -> Bool {
        guard let scope = ofThisThread, case .named = scope.reach else { return true }
        scope.fail(scope.keyNotNamed("has counted or visited all entries of a `KeyedMap`"))
        return false
    }
}
