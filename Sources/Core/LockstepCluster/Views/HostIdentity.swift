import Glibc
import LockstepFabric

/// Tells apart the hosts on which nodes can share memory: processes of one user, on one running kernel and in one network
/// namespace, where they reach each other's local addresses.
@Wire
package struct HostIdentity: Sendable, Hashable, Codable {
    /// The hash that identifies the host; 0 if the host is not known, or does not matter.
    let value: UInt64

    package init(value: UInt64) { self.value = value }

    /// The identity of a node that shares its memory with no other.
    package static let unshared = HostIdentity(value: 0)

    /// The host on which this process runs.
    static let own = HostIdentity(value: digest() ?? 0)

    /// True if both identities are known and equal.
    package func isShared(with other: HostIdentity) -> Bool { value != 0 && value == other.value }

    private static func digest() -> UInt64? {
        guard let kernel = KernelFile.text("/proc/sys/kernel/random/boot_id"), let network = networkNamespace() else {
            return nil
        }
        let place = "\(kernel) \(network) \(getuid())"
        return SHA256.hash(Array(place.utf8)).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func networkNamespace() -> UInt64? {
        var status = stat()
        return stat("/proc/self/ns/net", &status) == 0 ? UInt64(status.st_ino) : nil
    }
}
