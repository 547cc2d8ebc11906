/// Tells apart the hosts on which nodes can share memory: processes of one user, on one running kernel and in one network
/// namespace, where they reach each other's local addresses.
@Wire
package struct HostIdentity: Sendable, Hashable, Codable {
    /// The hash that identifies the host; 0 if the host is not known, or does not matter.
    let value: UInt64

    package init(value: UInt64) { self.value = value }

    /// The identity of a node that shares its memory with no other.
    package static let unshared = HostIdentity(value: 0)

    /// True if both identities are known and equal.
    package func isShared(with other: HostIdentity) -> Bool { value != 0 && value == other.value }
}
