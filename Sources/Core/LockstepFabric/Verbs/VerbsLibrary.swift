import CLockstep
import Glibc

/// libibverbs, which is opened at run time.
package enum VerbsLibrary {
    /// The reason why RDMA cannot be used; nil if it can.
    package static var loadError: FabricError? {
        switch lockstep_verbs_load() {
        case 0: nil
        case -ENOTSUP:
            FabricError(
                """
                This program was built without RDMA, since a header was missing. Install it (apt-get install \
                libibverbs-dev librdmacm-dev) and make a clean build (`swift package clean`), or choose another \
                fabric.
                """,
                isConfiguration: true
            )
        default:
            FabricError(
                """
                libibverbs.so.1 is not installed or too old. Install it (apt-get install rdma-core ibverbs-providers), or \
                choose another fabric.
                """,
                isConfiguration: true
            )
        }
    }
}
