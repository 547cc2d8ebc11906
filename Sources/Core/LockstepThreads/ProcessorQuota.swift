import LockstepFabric

/// The limit that a control group may put on the processor time of this process.
///
/// Under a quota, time spent waiting is missing later: the kernel stops all threads of the group for the rest of the
/// period. So no thread spins under a quota.
package enum ProcessorQuota {
    /// True if a quota applies. A file that cannot be read counts as no quota.
    package static var exists: Bool {
        guard let memberships = KernelFile.text("/proc/self/cgroup") else { return false }
        return files(for: memberships).contains { file in KernelFile.text(file).map(isLimit) ?? false }
    }

    /// The longest time for which a quota has stopped one of the groups around this process.
    package static var throttledSeconds: Double {
        files(for: KernelFile.text("/proc/self/cgroup") ?? "").compactMap { file in
            file.lastIndex(of: "/").flatMap { KernelFile.text("\(file[...$0])cpu.stat") }.flatMap(throttledSeconds(in:))
        }.max() ?? 0
    }

    /// Reads the text of `cpu.stat`, which counts microseconds in version 2 and nanoseconds in version 1.
    static func throttledSeconds(in text: String) -> Double? {
        let words = text.split { $0.isWhitespace }
        func number(after name: String) -> Double? {
            words.drop { $0 != name }.dropFirst().first.flatMap { Double($0) }
        }
        return number(after: "throttled_usec").map { $0 / 1e6 } ?? number(after: "throttled_time").map { $0 / 1e9 }
    }

    /// Returns the quota files of the groups that `/proc/self/cgroup` lists, and of their ancestors.
    static func files(for memberships: String) -> [String] {
        memberships.split(separator: "\n").flatMap { line -> [String] in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { return [] }
            let groups = groupsOutwards(from: fields[2])
            return hierarchies(of: fields[1]).flatMap { hierarchy in
                groups.map { "/sys/fs/cgroup\(hierarchy.folder)\($0)/\(hierarchy.file)" }
            }
        }
    }

    /// Returns true if the text of a quota file sets a limit: `50000 100000` does in version 2, `50000` in version 1;
    /// `max 100000` and `-1` do not.
    static func isLimit(_ text: String) -> Bool {
        let words = text.split { $0.isWhitespace }
        guard let quota = words.first.flatMap({ Int64($0) }) else { return false }
        return quota > 0
    }

    /// Returns the mount points of a hierarchy's quotas, by its controllers; version 2 names none.
    private static func hierarchies(of controllers: Substring) -> [(folder: String, file: String)] {
        if controllers.isEmpty { return [("", "cpu.max"), ("/unified", "cpu.max")] }
        guard controllers.split(separator: ",").contains("cpu") else { return [] }
        return Set(["/cpu", "/\(controllers)"]).sorted().map { ($0, "cpu.cfs_quota_us") }
    }

    /// Returns a group and its ancestors: `/a/b`, `/a` and the root, which inside a container is the container's own
    /// group.
    static func groupsOutwards(from path: Substring) -> [String] {
        let names = path.split(separator: "/")
        return (0...names.count).reversed().map { count in names.prefix(count).map { "/\($0)" }.joined() }
    }
}
