/// A directory that is being filled with the history of another: a backup, or a restored data directory.
package struct DirectoryCopy {
    /// The file that marks a copy until all of it is durable.
    static let marker = "unfinished"
    /// The limit of snapshots that are opened ahead: half of the usual limit of a process.
    private static let openFilesMax = 512

    private let disk: any Disk
    private let lock: any Sendable

    /// Locks and marks a directory, which must be missing or empty.
    package init(on disk: any Disk) throws(LogError) {
        lock = try disk.lock()
        self.disk = disk
        guard try disk.list().allSatisfy({ $0 == "lost+found" }) else { throw .notEmpty(disk.path) }
        _ = try disk.open(Self.marker, forWriting: true, isDirect: false)
        try disk.sync()
    }

    /// Copies and verifies all groups, as they were when their store was opened. After an error it may be called again.
    ///
    /// - Parameters:
    ///   - empty: The manifest of the copy, without groups.
    ///   - change: Changes the metadata of each group.
    package func fill(
        from store: LogStore, as empty: Manifest, coding: ManifestCoding,
        change: (_ group: String, inout GroupHistory) -> Void = { _, _ in }
    ) throws {
        for name in try disk.list() where LogStore.number(of: name) != nil { try disk.remove(name) }
        var manifest = empty
        for (group, var history) in store.manifest.groups {
            // Closes the last extent: copied segments keep their former identity, and the numbers of new ones begin again.
            history.truncate(to: history.end)
            change(group, &history)
            manifest.groups[group] = history
        }
        let sizes = manifest.groups.values.flatMap { history in
            history.snapshots.flatMap(\.layers).map { ($0.file, $0.bytes) }
                + history.extents.map { ($0.segment.file, $0.segment.archiveBytes ?? $0.bytes.upperBound) }
        }
        // A running node frees its oldest files first. It deletes snapshots, which stay readable once they are open.
        let files = Dictionary(sizes, uniquingKeysWith: max)
        let snapshots = Set(manifest.groups.values.flatMap(\.snapshots).flatMap(\.layers).map(\.file)).sorted()
        let segments = manifest.groups.values.flatMap(\.extents).map(\.segment).sorted { $0.number < $1.number }
        var opened: [String: any DiskFile] = [:]
        for name in snapshots.prefix(Self.openFilesMax) {
            opened[name] = try store.disk.open(name, forWriting: false, isDirect: false)
        }
        var copied: Set<String> = []
        for name in segments.map(\.file) + snapshots where copied.insert(name).inserted {
            let source =
                try opened.removeValue(forKey: name) ?? store.disk.open(name, forWriting: false, isDirect: false)
            try copy(source, to: name, size: files[name] ?? 0)
        }
        for (group, history) in manifest.groups {
            let source = store.reader(of: group)
            guard let damage = try HistoryReader(history: history, disk: disk, pin: source.pin).findDamage().first
            else { continue }
            throw try source.findDamage().first ?? damage
        }
        var manifests = ManifestFiles(on: disk, coding)
        try manifests.write(manifest)
        try disk.remove(Self.marker)
        try disk.sync()
        withExtendedLifetime(lock) {}
    }

    private func copy(_ source: any DiskFile, to name: String, size: Int) throws(LogError) {
        let target = try disk.open(name, forWriting: true, isDirect: false)
        let buffer = BlockBuffer()
        let step = 8 << 20
        for offset in stride(from: 0, to: size, by: step) {
            try source.read(offset..<min(offset + step, size), into: buffer)
            try target.write(buffer.bytes, at: offset)
            // The commits of a node on the same disk would wait behind one long flush.
            try target.sync()
        }
        withExtendedLifetime(buffer) {}
    }
}
