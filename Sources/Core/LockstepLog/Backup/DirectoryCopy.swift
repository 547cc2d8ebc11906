import Glibc

/// A directory that is being filled with the history of another: a backup, or a restored data directory.
package struct DirectoryCopy {
    /// The file that marks a copy until all of it is durable.
    package static let marker = "unfinished"
    /// The limit of snapshot files that are opened ahead: half of the limit of this process.
    private static var openFilesMax: Int { Int(getdtablesize()) / 2 }
    /// The bytes that are copied and flushed at once. The commits of a node on the same disk would wait behind one long flush.
    private static let stepBytes = 8 << 20

    private let disk: any Disk
    private let lock: any Sendable
    package var noteProgress: (Progress) -> Void = { _ in }

    package enum Progress {
        case copying(done: Int, of: Int)
        case verifying
    }

    /// Locks and marks a directory, which must be missing or empty.
    package init(on disk: any Disk) throws(LogError) {
        lock = try disk.lock()
        self.disk = disk
        try disk.checkIsUnused()
        try Self.markUnfinished(disk)
    }

    static func markUnfinished(_ disk: any Disk) throws(LogError) {
        _ = try disk.open(marker, forWriting: true, isDirect: false)
        try disk.sync()
    }

    static func markFinished(_ disk: any Disk) throws(LogError) {
        try disk.remove(marker)
        try disk.sync()
    }

    /// Copies and verifies all groups, as they were when their store was opened. After an error it may be called again.
    ///
    /// - Parameters:
    ///   - empty: The manifest of the copy, without groups.
    ///   - groups: The groups to copy; nil for all groups.
    ///   - change: Shortens each history, or changes its metadata.
    package func fill(
        from store: LogStore, as empty: Manifest, coding: ManifestCoding, groups: Set<String>? = nil,
        change: (_ group: String, inout GroupHistory) -> Void = { _, _ in }
    ) throws {
        for name in try disk.list() where LogStore.number(of: name) != nil { try disk.remove(name) }
        var manifest = empty
        for (group, var history) in store.manifest.groups where groups?.contains(group) ?? true {
            // Closes the last extent: copied segments keep their former identity, and the numbers of new ones begin again.
            history.truncate(to: history.end)
            if let first = history.snapshots.first { history.removeAll(before: first) }
            history.receivedFiles = nil
            history.damagedFiles = nil
            change(group, &history)
            manifest.groups[group] = history
        }
        try copyFiles(of: Array(manifest.groups.values), from: store.disk)
        noteProgress(.verifying)
        try verify(manifest, copiedFrom: store)
        var manifests = ManifestFiles(on: disk, coding)
        try manifests.write(manifest)
        try Self.markFinished(disk)
        withExtendedLifetime(lock) {}
    }

    /// Copies the used parts of the files that some histories need.
    ///
    /// A running node frees its oldest files first, so the oldest segments are copied first. The node deletes snapshots,
    /// which stay readable once they are open, so the snapshots are opened before anything is copied.
    private func copyFiles(of histories: [GroupHistory], from source: any Disk) throws(LogError) {
        let extents = histories.flatMap(\.extents)
        var sizes = histories.flatMap(\.snapshots).fileSizes
        let snapshotFiles = sizes.keys.sorted()
        for extent in extents {
            let usedBytes = extent.segment.archiveBytes ?? extent.bytes.upperBound
            sizes[extent.segment.file] = max(usedBytes, sizes[extent.segment.file, default: 0])
        }

        var opened: [String: any DiskFile] = [:]
        for name in snapshotFiles.prefix(Self.openFilesMax) {
            opened[name] = try source.open(name, forWriting: false, isDirect: false)
        }

        let segmentFiles = extents.map(\.segment).sorted { $0.number < $1.number }.map(\.file)
        let total = sizes.values.reduce(0, +)
        var done = 0
        for name in segmentFiles + snapshotFiles {
            // Groups share segments, and each file is copied only once.
            guard let size = sizes.removeValue(forKey: name) else { continue }
            let open = opened.removeValue(forKey: name)
            noteProgress(.copying(done: done, of: total))
            done += size
            if let open {
                try copy(open, to: name, size: size)
            } else {
                try copy(source.open(name, forWriting: false, isDirect: false), to: name, size: size)
            }
        }
    }

    /// Reads the whole copy, and throws its first damage. If the original is damaged too, the error names the original.
    private func verify(_ manifest: Manifest, copiedFrom store: LogStore) throws {
        for (group, history) in manifest.groups {
            let original = store.reader(of: group)
            let copy = HistoryReader(history: history, disk: disk, pin: original.pin)
            guard let damage = try copy.findDamage().first else { continue }
            throw try original.findDamage().first ?? damage
        }
    }

    private func copy(_ source: any DiskFile, to name: String, size: Int) throws(LogError) {
        let target = try disk.open(name, forWriting: true, isDirect: false)
        let buffer = BlockBuffer()
        for offset in stride(from: 0, to: size, by: Self.stepBytes) {
            try source.read(offset..<min(offset + Self.stepBytes, size), into: buffer)
            try target.write(buffer.bytes, at: offset)
            try target.sync()
        }
        withExtendedLifetime(buffer) {}
    }
}
