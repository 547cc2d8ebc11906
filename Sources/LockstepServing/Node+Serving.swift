import Glibc
import Lockstep

extension Node {
    /// The resident bytes of the process, and the bytes at which the node refuses writes; nil if it has no such limit.
    package var memory: (used: Int, limit: Int?) {
        get async {
            let uses = await report().resources.filter { $0.kind == .memory }
            let physical = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
            return (uses.first?.used ?? 0, uses.map(\.limit).filter { $0 < physical }.min())
        }
    }
}
