import Glibc

/// Fills a backup with the histories of several nodes. The backup has the format of a data directory, and its files never change.
///
/// Snapshots are copied as they are. Entries are sorted by group into archives, without the padding of the node's segments.
package final class BackupWriter {
    /// The histories that one node contributes.
    package struct Source {
        let node: String
        let directory: UInt64
        let histories: [String: GroupHistory]
        let read: (_ file: String, Range<Int>) throws -> [UInt8]

        /// - Parameters:
        ///   - directory: The identity of the node's data directory.
        ///   - read: Returns up to ``pieceBytes`` of a file of those histories.
        package init(
            node: String, directory: UInt64, histories: [String: GroupHistory],
            read: @escaping (String, Range<Int>) throws -> [UInt8]
        ) {
            self.node = node
            self.directory = directory
            self.histories = histories
            self.read = read
        }

        fileprivate func forEachPiece(
            of file: String, in bytes: Range<Int>, _ body: (_ piece: [UInt8], _ offset: Int) throws -> Void
        ) throws {
            for offset in stride(from: bytes.lowerBound, to: bytes.upperBound, by: pieceBytes) {
                try body(read(file, bytes[offset...].prefix(pieceBytes)), offset)
            }
        }
    }

    /// The groups whose copies are damaged, each with its first damage.
    package struct Damage: Error {
        package let groups: [String: LogError]
    }

    /// The bytes that are read and flushed at once. The commits of a node on the same disk would wait behind one long flush.
    package static let pieceBytes = 2 << 20

    private let store: LogStore
    private let base: LogStore?
    /// The histories of the base that are not known to be damaged.
    private var baseHistories: [String: GroupHistory]
    private var copies: [String: String]
    /// The files of the base that have no link in this backup yet.
    private var unlinked: Set<String>
    private var lastGroupNumber: UInt64
    private var histories: [String: GroupHistory] = [:]
    private var sources: [String: String] = [:]

    /// Locks and marks a directory, which must be missing or empty.
    ///
    /// - Parameter base: An earlier backup of the cluster on the same file system, whose files become hard links.
    package init(on disk: any Disk, as empty: Manifest, after base: LogStore?, coding: ManifestCoding) throws(LogError)
    {
        try disk.checkIsUnused()
        // A backup has no segments.
        store = try LogStore(disk, .create(empty), coding: coding, segmentBytes: 0)
        try DirectoryCopy.markUnfinished(disk)
        self.base = base
        let former = base?.manifest ?? empty
        baseHistories = former.groups
        copies = former.backup?.copies ?? [:]
        unlinked = former.files
        lastGroupNumber = former.lastGroupNumber
        // The files of the base keep their names, so that a tool such as rclone uploads only the new files.
        store.reserveNames(of: unlinked)
    }

    /// Copies the histories up to a cut, and verifies the copies. A call after an error keeps the snapshots that have arrived.
    ///
    /// - Parameters:
    ///   - time: The time of the cut, in nanoseconds since 1970.
    ///   - indices: The last index that the cut may have in each group.
    /// - Throws: ``Damage``, the error of a source, or the ``LogError`` of the backup's disk.
    package func copy(
        _ sources: [Source], until time: Int64, upTo indices: [String: UInt64], beforeVerifying: () -> Void
    ) throws {
        histories = [:]
        self.sources = [:]
        for source in sources {
            var needed: [Segment: [Run]] = [:]
            for (group, original) in source.histories {
                let index = indices[group] ?? 0
                let snapshots = original.snapshots.filter { $0.position.time <= time && $0.position.index <= index }
                var copy = GroupHistory(
                    like: original, number: number(of: group),
                    snapshots: try snapshots.map { try self.copy($0, from: source) })
                let first = snapshots.first?.position.index ?? 0
                copy.extents = try linkEntries(of: group, in: original, first...index)
                var start = copy.extents.last?.end ?? first
                for extent in original.extents where start < min(extent.end, index) {
                    let entries = start...min(extent.end, index)
                    needed[extent.segment, default: []].append(
                        Run(
                            group: group, originalNumber: original.number, number: copy.number, extent: extent,
                            entries: entries))
                    start = entries.upperBound
                }
                histories[group] = copy
                self.sources[group] = source.node
            }
            for (segment, runs) in needed { try archive(runs, of: segment, from: source) }
        }
        beforeVerifying()
        try cutAndVerify(until: time, upTo: indices)
    }

    /// Makes the next copy of a group fetch its entries and its damaged files again. Returns true if the last copy may have used files of the base.
    package func distrustFiles(of group: String) -> Bool {
        let reader = store.reader(of: group)
        let snapshots = histories[group]?.snapshots ?? []
        // A file is fetched again after any error.
        let layers = Set(snapshots.flatMap(\.layers)).filter { (try? reader.verify($0)) == nil }
        let databaseFiles = Set(snapshots.flatMap(\.databaseFiles)).filter { (try? reader.verify($0)) == nil }
        let files = Set(layers.map(\.file) + databaseFiles.map(\.file))
        copies = copies.filter { !files.contains($0.value) }
        return baseHistories.removeValue(forKey: group) != nil
    }

    /// Writes the manifest, and removes the files of failed attempts and the mark.
    package func finish(nodes: [String], dormantGroups: Set<String>, describe: (inout Manifest) -> Void)
        throws(LogError)
    {
        let files = Set(histories.values.flatMap(\.files))
        try store.disk.sync()
        try store.change { manifest in
            manifest.groups = histories
            manifest.backup = BackupRecord(
                nodes: nodes, dormantGroups: dormantGroups, sources: sources,
                copies: copies.filter { files.contains($0.value) })
            describe(&manifest)
        }
        try DirectoryCopy.markFinished(store.disk)
        store.close()
    }

    private func cutAndVerify(until time: Int64, upTo indices: [String: UInt64]) throws {
        var damage: [String: LogError] = [:]
        for (group, history) in histories {
            var reader = store.reader(of: group)
            reader.history = history
            reader.history.extents.sort { $0.end < $1.end }
            do {
                try reader.cut(at: time, upTo: indices[group] ?? 0)
                damage[group] = try reader.findDamage().first
                histories[group] = reader.history
            } catch LogError.damaged(let path, let reason) {
                damage[group] = .damaged(path, reason)
            }
        }
        guard damage.isEmpty else { throw Damage(groups: damage) }
    }

    private func link(_ file: String) throws(LogError) {
        guard let base, unlinked.remove(file) != nil else { return }
        do {
            try LocalDisk(base.disk.path).link(file, to: "\(store.disk.path)/\(file)")
        } catch {
            // The verification finds a file that the base has lost.
            guard case .failed(_, _, errno: ENOENT) = error else { throw error }
        }
    }

    // MARK: - Snapshots

    private func copy(_ original: Snapshot, from source: Source) throws -> Snapshot {
        var snapshot = original
        for (place, layer) in original.layers.enumerated() {
            let contents = "\(source.directory) \(layer.file) \(layer.bytes) \(layer.checksum)"
            snapshot.layers[place].file = try copy(
                layer.file, bytes: layer.bytes, known: contents, as: LogStore.snapshotPrefix, from: source)
        }
        snapshot.databaseFiles = try original.databaseFiles.map { original in
            var file = original
            file.file = try copy(
                file.file, bytes: file.bytes, known: "\(file.identity)", as: LogStore.databasePrefix, from: source)
            return file
        }
        return snapshot
    }

    /// Returns the name of the backup's file with some contents, which are fetched unless this backup or its base has them.
    private func copy(_ file: String, bytes: Int, known contents: String, as prefix: String, from source: Source) throws
        -> String
    {
        if let name = copies[contents] {
            try link(name)
            return name
        }
        let name = store.pinNewFile(prefix).files[0]
        let target = try store.disk.open(name, forWriting: true, isDirect: false)
        try source.forEachPiece(of: file, in: 0..<bytes) { piece, offset in
            try piece.withUnsafeBytes { try target.write($0, at: offset) }
            try target.sync()
        }
        copies[contents] = name
        return name
    }

    // MARK: - Entries

    /// The entries of one group in one extent of a node.
    private struct Run {
        let group: String
        /// The group's number in the batches of the node, and in those of the backup.
        let originalNumber: UInt64
        let number: UInt64
        let extent: GroupHistory.Extent
        /// The index before the first entry, and the index of the last entry.
        let entries: ClosedRange<UInt64>
    }

    private func number(of group: String) -> UInt64 {
        if let former = baseHistories[group] { return former.number }
        lastGroupNumber += 1
        return lastGroupNumber
    }

    /// Returns the base's extents with the first of some entries; none if the node's log does not continue the base's log.
    private func linkEntries(of group: String, in original: GroupHistory, _ entries: ClosedRange<UInt64>)
        throws(LogError) -> [GroupHistory.Extent]
    {
        guard let former = baseHistories[group], let first = former.snapshots.first,
            first.position.index <= entries.lowerBound
        else { return [] }
        let end = min(former.outline.commonPrefix(with: original.outline), entries.upperBound)
        let extents = former.extents.filter { $0.end > entries.lowerBound && $0.end <= end }
        for extent in extents { try link(extent.segment.file) }
        return extents
    }

    private func archive(_ runs: [Run], of segment: Segment, from source: Source) throws {
        guard let bytes = runs.map(\.extent).span else { return }
        let buffer = BlockBuffer()
        try source.forEachPiece(of: segment.file, in: bytes) { piece, _ in buffer.append(piece) }
        let scanner = Segment.Scanner(segment, in: buffer, at: bytes.lowerBound, blockBytes: store.disk.blockBytes)
        let contents = SegmentContents(scanner) { _, _ in true }
        var damage: [String: LogError] = [:]
        let items = runs.map { run -> [Segment.Item] in
            var joined: [LogRecord] = []
            for whole in contents.records(of: run.originalNumber, in: run.extent) ?? [] {
                guard whole.end.index > run.entries.lowerBound, whole.start.index < run.entries.upperBound else {
                    continue
                }
                joined.append(joining: whole.clamped(from: run.entries.lowerBound, to: run.entries.upperBound))
            }
            if joined.last?.end.index != run.entries.upperBound {
                damage[run.group] = .damaged(segment.file, "a batch fails its checksum")
            }
            return joined.map { (run.number, $0) }
        }
        guard damage.isEmpty else { throw Damage(groups: damage) }
        for (run, extent) in zip(runs, try Archive(items, in: store).extents) {
            histories[run.group]?.extents.append(extent)
        }
    }
}
