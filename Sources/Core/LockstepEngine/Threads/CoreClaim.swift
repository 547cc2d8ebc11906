import CLockstep
import Glibc

/// The host-wide claim on a core: one thread at a time holds it, in whatever process.
///
/// A claim excludes only threads that ask for claims. Other threads still run on the core, and the kernel counts how
/// often they take it. The claim is released when this value is destroyed, or by the kernel when the process ends.
struct CoreClaim: ~Copyable {
    let core: Int
    private let descriptor: Int32

    /// Claims a core; nil if another thread holds it, or if the process may open no more sockets.
    init?(core: Int) {
        let result = lockstep_core_claim(Int32(core))
        guard result >= 0 else { return nil }
        self.core = core
        descriptor = result
    }

    deinit {
        close(descriptor)
    }
}
