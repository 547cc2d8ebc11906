import LockstepFabric

/// The memory of a process, as the kernel counts it.
struct ProcessMemory {
    /// The resident memory, code included.
    let residentBytes: UInt64
    /// The memory that is not mapped from files: the process's allocations, and the rings that it has touched.
    let ownBytes: UInt64
    /// The highest resident memory so far.
    let peakBytes: UInt64

    /// Reads the lines of `/proc/self/status`.
    init(status: some StringProtocol) {
        var kilobytes: [Substring: UInt64] = [:]
        for line in status.split(separator: "\n") {
            let words = line.split { $0 == ":" || $0 == "\t" || $0 == " " }
            if words.count == 3, words[2] == "kB" { kilobytes[Substring(words[0])] = UInt64(words[1]) }
        }
        residentBytes = 1024 * (kilobytes["VmRSS"] ?? 0)
        peakBytes = 1024 * (kilobytes["VmHWM"] ?? 0)
        ownBytes = 1024 * ((kilobytes["RssAnon"] ?? 0) + (kilobytes["RssShmem"] ?? 0))
    }

    /// Reads the memory of the process with a name in `/proc`.
    init(process: String) { self.init(status: KernelFile.text("/proc/\(process)/status") ?? "") }

    static var now: ProcessMemory { ProcessMemory(process: "self") }
}
