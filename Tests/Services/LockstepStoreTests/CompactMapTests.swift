import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepStore

@Suite("Packed containers")
struct CompactMapTests {
    @Test(
        "A sorted set has the order, the hash and the encoding of a tree, whether it is packed or not",
        arguments: [(20, 1), (150, 1), (40, 150)])
    func sameAsTree(members: Int, length: Int) throws {
        var random = SeededRandom(seed: 1)
        var set = SortedSet()
        var tree = ReplicatedMap<ByteString, Double>()
        for _ in 0..<400 {
            let member = ByteString(String(repeating: "\(Int.random(in: 0..<members, using: &random))", count: length))
            let score = [nil, 0, -0.0, 1, 0.1, -Double.infinity].randomElement(using: &random) ?? nil
            if let score { set.set(member, to: score) } else { set.remove(member) }
            tree[member] = score
            let decoded: SortedSet = try WireReader.value(in: WireWriter.bytes(of: tree))
            try #require(
                set.scores.elementsEqual(tree, by: ==) && set.isOrderedByScores && decoded.elements == set.elements)
            try #require(set.digest == tree.digest)
            let encodings = try [WireWriter.bytes(of: set), WireWriter.bytes(of: tree)]
            try #require(encodings[0] == encodings[1])
        }
        #expect((set.scores.packedBytes != nil) == (members == 20))
    }
}
