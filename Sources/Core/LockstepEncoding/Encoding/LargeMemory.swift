import Glibc

/// Memory of many megabytes that is about to be filled for the first time: the kernel is asked to back it with large pages,
/// since page faults would otherwise take most of the time. The kernel may decline.
@_spi(Services)
public enum LargeMemory {
    private static let least = 4 << 20
    private static let pageSize = 4096

    /// Asks for large pages. It does nothing for memory of less than 4 MiB.
    public static func prepare(_ memory: UnsafeMutableRawBufferPointer) {
        guard memory.count >= least, let start = memory.baseAddress else { return }
        let first = UnsafeMutableRawPointer(
            bitPattern: (UInt(bitPattern: start) + UInt(pageSize) - 1) & ~UInt(pageSize - 1))
        madvise(first, memory.count - 2 * pageSize, MADV_HUGEPAGE)
    }
}
