/// A directory that is being filled with the history of another: a backup, or a restored data directory.
package struct DirectoryCopy {
    /// The file that marks a copy until all of it is durable.
    static let marker = "unfinished"

    private let disk: any Disk
    private let lock: any Sendable

    /// Locks and marks a directory, which must be missing or empty.
    package init(on disk: any Disk) throws(LogError) {
        (self.disk, lock) = (disk, try disk.lock())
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
        change: (inout GroupHistory) -> Void = { _ in }
    ) throws {
        for name in try disk.list() where LogStore.number(of: name) != nil { try disk.remove(name) }
        var manifest = empty
        manifest.groups = store.manifest.groups.mapValues { history in
            var history = history
            // Closes the last extent: copied segments keep their former identity, and the numbers of new ones begin again.
            history.truncate(to: history.end)
            change(&history)
            return history
        }
        let sizes = manifest.groups.values.flatMap { history in
            history.snapshots.map { ($0.file, $0.bytes) }
                + history.extents.map { ($0.segment.file, $0.bytes.upperBound) }
        }
        for (name, size) in Dictionary(sizes, uniquingKeysWith: max) { try copy(name, size: size, from: store.disk) }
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

    private func copy(_ name: String, size: Int, from other: any Disk) throws(LogError) {
        let source = try other.open(name, forWriting: false, isDirect: false)
        let target = try disk.open(name, forWriting: true, isDirect: false)
        let (buffer, step) = (BlockBuffer(), 8 << 20)
        for offset in stride(from: 0, to: size, by: step) {
            try source.read(offset..<min(offset + step, size), into: buffer)
            try target.write(buffer.bytes, at: offset)
            // The commits of a node on the same disk would wait behind one long flush.
            try target.sync()
        }
        withExtendedLifetime(buffer) {}
    }
}
