import LockstepProtocol

/// A node of a cluster, as it introduces itself to the others.
@Wire
package struct MeshNode: Sendable, Hashable, Codable {
    package let name: String
    /// A random number, never used twice: the node's identity.
    package let incarnation: UInt64
    package private(set) var process: Int32
    package let regionSize: Int
    package let traits: NodeTraits
    /// The address at which the node listens for nodes of other hosts; nil if it does not listen.
    package let address: NodeAddress?

    package init(
        name: String, incarnation: UInt64, process: Int32, regionSize: Int, traits: NodeTraits = NodeTraits(),
        address: NodeAddress? = nil
    ) {
        self.name = name
        self.incarnation = incarnation
        self.process = process
        self.regionSize = regionSize
        self.traits = traits
        self.address = address
    }

    package var id: UInt64 { incarnation }

    /// The place that the node holds if the voters have its address; nil for a reader, and in a cluster of one host.
    package var voter: Voter? {
        guard traits.role.mayVote, let address else { return nil }
        return Voter(address: address.description, name: name, directory: traits.directory)
    }

    /// Returns the node with the process ID from the kernel, if there is one, in place of the ID that it has reported.
    package func seen(as process: Int32) -> MeshNode {
        var node = self
        if process > 0 { node.process = process }
        return node
    }
}

extension MeshNode: ControlValue {
    package var isValid: Bool { name.fitsName && regionSize > 0 && traits.isValid && address?.isValid != false }
}

extension [MeshNode] {
    /// True if the nodes can be the members of a view.
    package var isValid: Bool { (1...ControlLimit.membersMax).contains(count) && allSatisfy(\.isValid) }
}
