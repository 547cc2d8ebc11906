import Glibc
import LockstepCrypto
import LockstepFabric

extension HostIdentity {
    /// The host on which this process runs. Releases must agree on this value, or their nodes would not share memory.
    package static let own: HostIdentity = {
        guard let kernel = KernelFile.text("/proc/sys/kernel/random/boot_id"), let network = networkNamespace() else {
            return .unshared
        }
        let hash = HashFunction.sha256.hash(Array("\(kernel) \(network) \(getuid())".utf8))
        return HostIdentity(value: hash.prefix(MemoryLayout<UInt64>.size).reduce(0) { $0 << 8 | UInt64($1) })
    }()

    private static func networkNamespace() -> UInt64? {
        var status = stat()
        return stat("/proc/self/ns/net", &status) == 0 ? UInt64(status.st_ino) : nil
    }
}
