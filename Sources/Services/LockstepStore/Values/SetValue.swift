import LockstepShards

/// A set of strings.
@Wire
struct SetValue: Codable, Sendable {
    /// Each member with the number of its insertion.
    private(set) var numbers = CompactMap<Int>()
    private var lastNumber = 0

    init() {}

    init(_ members: some Sequence<ByteString>) { for member in members { insert(member) } }

    var count: Int { numbers.count }

    func contains(_ member: ByteString) -> Bool { numbers[member] != nil }

    /// Returns true if the member is new.
    @discardableResult
    mutating func insert(_ member: ByteString) -> Bool {
        guard !contains(member) else { return false }
        lastNumber += 1
        numbers[member] = lastNumber
        return true
    }

    /// Returns true if the set had the member.
    @discardableResult
    mutating func remove(_ member: ByteString) -> Bool { numbers.removeValue(forKey: member) != nil }

    subscript(rank rank: Int) -> ByteString { numbers[ReplicatedIndex(rank: rank)].key }

    /// All members. As in Redis, a small set of integers is in ascending order, and another small set in the order of insertion.
    var members: [ByteString] {
        guard count <= smallCount else { return numbers.map(\.key) }
        let integers = numbers.compactMap { member, _ in member.integer.map { (key: member, value: $0) } }
        return (integers.count == count ? integers : Array(numbers)).sorted { $0.value < $1.value }.map(\.key)
    }
}

extension SetValue: Container {
    init?(_ value: Value) {
        guard case .set(let set) = value else { return nil }
        self = set
    }

    var value: Value { .set(self) }
    var isEmpty: Bool { numbers.isEmpty }
    var digest: UInt64 { numbers.digest }
}

/// The most elements of a set or a hash that replies list in a meaningful order. Redis promises no order, but programs have come to
/// rely on the order of its compact encodings.
let smallCount = 512
