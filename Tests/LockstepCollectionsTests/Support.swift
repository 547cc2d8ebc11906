import Testing

@testable import Lockstep
@testable import LockstepCollections

/// Sizes around the limits of a leaf, and of the second level of a tree.
let sizes = Array(0...35) + [64, 65, 530, 1100]

extension Tree {
    /// Checks the size and the count of each node, and that all leaves have one depth.
    func checkStructure() {
        func height(_ node: Node, count: Int) -> Int {
            #expect(node.keys.count <= Node.sizeMax && (node === root || node.keys.count >= Node.sizeMin))
            #expect(node.keys.count == node.values.count + node.children.count && node.asChild.count == count)
            let heights = Set(node.children.map { height($0.node, count: $0.count) })
            #expect(heights.count <= 1)
            return (heights.first ?? 0) + 1
        }
        _ = height(root, count: count)
    }

    var nodes: Set<ObjectIdentifier> {
        func all(_ node: Node) -> [ObjectIdentifier] {
            [ObjectIdentifier(node)] + node.children.flatMap { all($0.node) }
        }
        return Set(all(root))
    }
}

/// Returns the hash of a state with one property.
func stateHash(_ value: some Codable & Sendable) -> UInt64 {
    var hasher = StateHasher()
    hasher.combine(value, named: "value")
    return hasher.finalize()
}

/// Encodes a value, and decodes it as another type.
func converted<Target: Decodable>(_ value: some Encodable, to: Target.Type = Target.self) throws -> Target {
    try WireReader.value(in: WireWriter.bytes(of: value))
}
