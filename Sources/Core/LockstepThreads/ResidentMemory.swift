import LockstepFabric

/// The memory of this process, as the kernel counts and limits it.
package enum ResidentMemory {
    /// The resident bytes without the pages of files, which the kernel can drop; nil if they cannot be read.
    ///
    /// A ring takes its memory when its group is hosted, but the kernel lists a page for the process only after its first use.
    package static var usedBytes: Int? {
        guard let lines = KernelFile.text("/proc/self/status")?.split(separator: "\n") else { return nil }
        func bytes(_ name: String) -> Int {
            1024 * (lines.first { $0.hasPrefix(name) }.flatMap { Int(String($0.filter(\.isNumber))) } ?? 0)
        }
        return bytes("RssAnon:") + max(bytes("RssShmem:"), SharedMemoryRegion.backedBytesOfProcess)
    }

    /// Returns the lowest limit of the process's control group and of the groups around it; nil if none has a limit.
    package static func limitBytes(reading text: (String) -> String? = KernelFile.text) -> Int? {
        let files = (text("/proc/self/cgroup") ?? "").split(separator: "\n").flatMap(limitFiles)
        let limits = files.compactMap(text).compactMap { Int($0.prefix(while: \.isNumber)) }
        // Version 1 writes a number near 2⁶³ for no limit.
        return limits.filter { $0 < 1 << 62 }.min()
    }

    private static func limitFiles(for membership: Substring) -> [String] {
        let fields = membership.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
        guard fields.count == 3, fields[1].isEmpty || fields[1] == "memory" else { return [] }
        return ProcessorQuota.groupsOutwards(from: fields[2]).map {
            fields[1].isEmpty ? "/sys/fs/cgroup\($0)/memory.max" : "/sys/fs/cgroup/memory\($0)/memory.limit_in_bytes"
        }
    }
}

extension ResidentMemory {
    /// Returns the memory at which a node refuses updates: a configured limit, or 80 % of the control group's limit; nil for no limit.
    package static func nodeLimitBytes(configured: Int?) -> Int? {
        let limit = configured ?? limitBytes().map { $0 / 5 * 4 }
        return limit == .max ? nil : limit
    }
}
