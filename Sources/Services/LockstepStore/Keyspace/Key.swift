import LockstepShards

/// A key together with its database. The name alone decides the position, so all databases have a name in the same shard.
@Wire
package struct Key: ShardKey {
    /// The number of databases, as in Redis.
    package static let databaseCount = 16

    package let database: Int
    package let name: ByteString

    package init(_ name: ByteString, in database: Int) {
        self.name = name
        self.database = database
    }

    /// The key as the subject of a sentence.
    package var title: String { "The key \"\(name.excerpt)\" of database \(database)" }

    package static var hasOneEncoding: Bool { true }
    package var keyBytes: [UInt8] { name.bytes }
    package var keyPosition: KeyPosition { name.keyPosition }
}

/// A note that clients watch an absent key, or wait for a key.
@Wire
struct Mark: Codable, Sendable {
    /// The version of the key while it is absent. It changes with each change of the key, so that `EXEC` notices a key that was
    /// created and removed again.
    var version: Int64
    /// The time until which changes of the key are announced to blocked clients, in milliseconds since 1970.
    var awaitedUntil = 0
    /// The time at which the mark is removed.
    var deadline = 0
    /// The number of watches that have not ended.
    var watchCount = 0
}

/// A former state of a key.
@Wire
struct Revision: Codable, Sendable {
    let kind: ValueKind
    /// Nil for a container: each snapshot would have to write all its revisions whole.
    let string: Value?
    let version: Int64
    let deadline: Int
    /// The version of the change that has ended this state.
    var end = Int64.max

    init(_ entry: Entry) {
        kind = entry.value.kind
        version = entry.version
        deadline = entry.deadline
        string = kind == .string ? entry.value : nil
    }
}
