import Glibc

/// The memory of this host.
enum PhysicalMemory {
    /// The host's memory size, which bounds a value's size regardless of the length that the input claims.
    static let bytes = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
}
