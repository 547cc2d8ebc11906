import Testing

@testable import Lockstep
@testable import LockstepCollections
@testable import LockstepEncoding

/// Sizes around the limits of a leaf, and of the second level of a tree.
let sizes = Array(0...20) + [63, 64, 65, 66, 97, 2080, 2200]

extension Tree {
    /// Checks the size and the count of each node, and that all leaves have one depth.
    func checkStructure() {
        func height(_ node: Node, count: Int, isRoot: Bool = false) -> Int {
            #expect(node.size <= Node.sizeMax && (isRoot || node.size >= Node.sizeMin))
            #expect(node.count == count && (node.isLeaf || node.entries.isEmpty))
            let heights = Set(node.children.map { height($0.node, count: $0.count) })
            #expect(heights.count <= 1)
            return (heights.first ?? 0) + 1
        }
        _ = height(root, count: count, isRoot: true)
    }

    /// The addresses of the nodes' memory.
    var nodes: Set<Int> {
        func all(_ node: Node) -> [Int] {
            let entries = node.entries.withUnsafeBufferPointer { Int(bitPattern: $0.baseAddress) }
            let children = node.children.withUnsafeBufferPointer { Int(bitPattern: $0.baseAddress) }
            return [node.isLeaf ? entries : children] + node.children.flatMap { all($0.node) }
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
