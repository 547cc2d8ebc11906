import LockstepShards

/// The value of a key, with its version and its deadline.
@Wire
struct Entry: Codable, AlwaysDecodable, Sendable {
    /// The ``deadline`` of a key that does not expire.
    static let noDeadline = 0

    var value: Value
    /// The ``Version`` of the last change.
    var version: Int64
    /// The time at which the key expires, in milliseconds since 1970, or ``noDeadline``.
    var deadline: Int

    // Each change hashes these names, and each snapshot repeats them for every key.
    private enum CodingKeys: String, CodingKey { case value = "v", version = "n", deadline = "d" }

    /// The time at which the key or one of its fields expires; nil if nothing does.
    var due: Int? {
        let own = deadline == Self.noDeadline ? nil : deadline
        guard case .hash(.boxed(let hash)) = value, let field = hash.firstDeadline else { return own }
        return min(own ?? .max, field)
    }
}

/// The contents of a key. All cases are one pointer, so that an entry stays small.
@Wire
enum Value: Codable, Sendable {
    case string(HeapBytes)
    indirect case pages(PagedString)
    indirect case list(ListValue)
    case set(Packed<SetValue>)
    case hash(Packed<HashValue>)
    case sortedSet(Packed<SortedSet>)
    indirect case stream(Stream)

    init(_ string: ByteString) { self = .string(string.onHeap) }

    var kind: ValueKind {
        switch self {
        case .string, .pages: .string
        case .list: .list
        case .set: .set
        case .hash: .hash
        case .sortedSet: .sortedSet
        case .stream: .stream
        }
    }

    /// The number of elements, or of bytes for a string.
    var count: Int {
        switch self {
        case .string(let bytes): bytes.count
        case .pages(let string): string.count
        case .list(let list): list.count
        case .set(let set): set.contents.count
        case .hash(let hash): hash.contents.count
        case .sortedSet(let set): set.contents.count
        case .stream(let stream): stream.entries.count
        }
    }
}

/// The type of a key's value. The raw value is the reply of the Redis command `TYPE`.
public enum ValueKind: String, Codable, Sendable {
    case string, list, set, hash, stream
    case sortedSet = "zset"
}

/// A value with elements, which commands change in place.
protocol Container {
    init()

    /// Returns nil for a value of another kind.
    init?(_ value: Value)

    var value: Value { get }

    /// True if the key is removed when its container is in this state.
    var isEmpty: Bool { get }

    /// A hash that changes whenever the key needs a new version.
    var digest: UInt64 { get }

    /// Lets a container that has pages reach them.
    mutating func attach(to makeSource: () -> PageSource)

    /// Prepares the container to be stored: see ``Paged/settle(in:)``.
    mutating func settle(in makeSource: () -> PageSource)
}

extension Container {
    func attach(to makeSource: () -> PageSource) {}
    func settle(in makeSource: () -> PageSource) {}
}

typealias ListValue = Paged<ListElements>

extension ListValue: Container {
    mutating func attach(to makeSource: () -> PageSource) { if hasPages { source = makeSource() } }

    init?(_ value: Value) {
        guard case .list(let list) = value else { return nil }
        self = list
    }

    var value: Value { .list(self) }
}
