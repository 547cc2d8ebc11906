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
        self = set.contents
    }

    var value: Value { .set(Packed(self)) }
    var isEmpty: Bool { numbers.isEmpty }
    var digest: UInt64 { numbers.digest }
}

extension SetValue: PackableContainer {
    /// The first byte of a set of integers. No map has so many packed strings.
    private static let integersTag = UInt8.max

    var packed: HeapBytes? { packedIntegers ?? numbers.packed(with: lastNumber.packed) }

    /// The members as their distances from the least member, like an intset of Redis; nil unless all members are integers.
    private var packedIntegers: HeapBytes? {
        guard numbers.packedBytes != nil, numbers.first?.key.integer != nil else { return nil }
        let members = numbers.compactMap { member, number in member.integer.map { (integer: $0, number: number) } }
        guard members.count == count, let least = members.lazy.map(\.integer).min() else { return nil }
        var bytes = [Self.integersTag]
        for word in [numbers.digest, UInt64(lastNumber), UInt64(truncatingIfNeeded: least)] {
            bytes.append(varint: word)
        }
        for (integer, number) in members {
            bytes.append(varint: UInt64(truncatingIfNeeded: integer &- least))
            bytes.append(varint: UInt64(number))
        }
        return bytes.withUnsafeBytes(HeapBytes.init(copying:))
    }

    init(packed: HeapBytes) {
        self.init()
        guard packed.withBytes({ $0[0] }) == Self.integersTag else {
            let (map, state) = CompactMap<Int>.unpack(packed)
            numbers = map
            lastNumber = Int(packed: state)
            return
        }
        packed.withBytes { bytes in
            var offset = 1
            let digest = bytes.varint(at: &offset)
            func next() -> Int { Int(truncatingIfNeeded: bytes.varint(at: &offset)) }
            lastNumber = next()
            let least = next()
            var strings: [ByteString] = []
            strings.reserveCapacity(bytes.count)
            while offset < bytes.count {
                strings.append(ByteString(least &+ next()))
                strings.append(next().packed ?? "")
            }
            guard let all = PackedStrings.empty.replacing(0..<0, by: strings) else {
                preconditionFailure("strings that were packed must fit again")
            }
            numbers = CompactMap(all, digest: digest)
        }
    }
}

/// The most elements of a set or a hash that replies list in a meaningful order. Redis promises no order, but programs have come to
/// rely on the order of its compact encodings.
let smallCount = 512
