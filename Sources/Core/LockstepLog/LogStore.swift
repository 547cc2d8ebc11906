import Synchronization

/// A data directory: one log for all durable groups of a node, and their snapshots.
///
/// The store has no thread. Its methods block, and return when their changes are durable. After one has thrown, the store must
/// not be written again. Readers never wait for a writer.
package final class LogStore: Sendable {
    package let disk: any Disk
    package let segmentBytes: Int
    package let isWritable: Bool
    /// The copies of the manifest that could not be read.
    package let damagedManifests: [String]
    private let state: Mutex<State>
    private let cache = SegmentCache.Contents()
    /// Only one thread at a time calls the methods that write.
    private nonisolated(unsafe) var writer: Writer?

    private static let segmentPrefix = "segment-"
    static let snapshotPrefix = "snapshot-"
    static let archivePrefix = "archive-"
    static let databasePrefix = "database-"
    /// The limit of segments that are kept for another use. A disk without room for as many more keeps one.
    private static let sparesMax = 16
    /// The size of one write of the zeros that fill a new segment. A commit on the same disk waits for one such write at most.
    private static let zeroFillBytes = 1 << 18
    /// The mean size of batches from which a second flush for each batch costs less than writing their bytes twice.
    private static let largeBatchBytes = 1 << 16

    private struct State {
        var manifest: Manifest
        /// The ``Manifest/liveBytes`` of the manifest.
        var liveBytes: [Segment: Int]
        /// The segments that cannot be compacted, because they are damaged.
        var unreadable: Set<Segment> = []
        /// The number of pins on each file.
        var pins: [String: Int] = [:]
        /// The segment files that are free for another use.
        var spares: [String] = []
        /// The highest number in the name of any file.
        var lastFile: Int
        /// The ``Manifest/lastGroupNumber`` of the manifest.
        var lastGroupNumber: UInt64
        /// The files that the manifest may not name. The directory is searched for garbage when one of them has no pin.
        var looseFiles: Set<String>
        /// False until this process has written the manifest. Until then, the manifest's other copy may name the loose files.
        var isManifestWritten = false
        /// The number of batches that this process has written into the present segment.
        var tailBatchCount = 0

        var hasLargeBatches: Bool {
            guard tailBatchCount > 0, let tail = manifest.tail else { return false }
            return tail.offset / tailBatchCount >= largeBatchBytes
        }

        /// Takes over an amendment that is durable.
        mutating func amend(with amendment: Manifest) {
            for (group, history) in amendment.groups {
                for extent in manifest.groups[group]?.extents ?? [] {
                    let rest = liveBytes[extent.segment, default: 0] - extent.ownBytes
                    liveBytes[extent.segment] = rest > 0 ? rest : nil
                }
                for extent in history.extents { liveBytes[extent.segment, default: 0] += extent.ownBytes }
                looseFiles.formUnion(manifest.groups[group]?.files ?? [])
                looseFiles.subtract(history.files)
                lastGroupNumber = max(lastGroupNumber, history.number)
            }
            manifest.amend(with: amendment)
        }
    }

    private final class Writer {
        let lock: any Sendable
        var manifests: ManifestFiles
        /// Nil until this process has begun a segment: nothing is written after a batch that may be torn.
        var tail: (any DiskFile)?
        let buffer = BlockBuffer()
        /// The files that the manifest named, and that were missing, when the directory was opened.
        let missing: Set<String>
        /// The groups that have got records since the manifest was last written or amended.
        var appendedGroups: Set<String> = []

        init(_ lock: any Sendable, _ manifests: ManifestFiles, missing: Set<String>) {
            self.lock = lock
            self.manifests = manifests
            self.missing = missing
        }
    }

    package enum Access: Sendable {
        /// Takes no lock. While a node writes, a reader may find damage that a second try does not.
        case read
        case write
        /// Writes, and begins with this manifest if the directory has none. An existing one must have the same owner.
        case create(Manifest)
    }

    /// Opens a directory, and changes nothing in it.
    package init(_ disk: any Disk, _ access: Access, coding: ManifestCoding, segmentBytes: Int) throws(LogError) {
        let lock: (any Sendable)? = if case .read = access { nil } else { try disk.lock() }
        let files = try disk.list()
        guard !files.contains(DirectoryCopy.marker) else { throw .unfinished(disk.path) }
        var manifests = ManifestFiles(on: disk, coding)
        var manifest = try Self.choose(manifests.read(among: files), access, files, disk)
        if lock != nil {
            guard manifest.backupTime == nil else { throw .backup(disk.path) }
            // A process that was killed may have left writes that can be read and are not durable.
            for name in files where manifests.names.contains(name) || name == manifest.tail?.segment.file {
                try disk.open(name, forWriting: true, isDirect: false).sync()
            }
            try disk.sync()
            manifests.noteSynced(files)
        }
        try manifest.readTail(on: disk)
        self.disk = disk
        self.segmentBytes = segmentBytes
        isWritable = lock != nil
        damagedManifests = manifests.damaged
        state = Mutex(
            State(
                manifest: manifest, liveBytes: manifest.liveBytes,
                lastFile: manifest.files.union(files).compactMap(Self.number).max() ?? 0,
                lastGroupNumber: manifest.lastGroupNumber, looseFiles: Set(files).subtracting(manifest.files)))
        writer = lock.map { Writer($0, manifests, missing: manifest.files.subtracting(files)) }
    }

    /// Returns the manifest that was found, or the empty manifest of `access` if the directory is new.
    private static func choose(_ found: Manifest?, _ access: Access, _ files: [String], _ disk: any Disk)
        throws(LogError) -> Manifest
    {
        guard let found else {
            guard files.allSatisfy({ number(of: $0) == nil }) else {
                throw .damaged(
                    "\(disk.path)/manifest-a",
                    "neither copy can be read. Move the directory away, and start with an empty one")
            }
            guard case .create(let empty) = access else { throw .empty(disk.path) }
            return empty
        }
        if case .create(let empty) = access, empty.owner != found.owner { throw .otherOwner(disk.path, found.owner) }
        return found
    }

    /// Returns the number in the name of a segment, an archive or a snapshot's file; nil for any other file.
    static func number(of file: String) -> Int? {
        guard let prefix = [segmentPrefix, archivePrefix, snapshotPrefix, databasePrefix].first(where: file.hasPrefix),
            let number = UInt32(file.dropFirst(prefix.count))
        else { return nil }
        return Int(number)
    }

    // MARK: - From any thread

    /// The durable contents.
    package var manifest: Manifest { state.withLock { $0.manifest } }

    /// Returns a reader of a group's history, which is empty if the directory has none.
    ///
    /// - Parameter pause: Lets the reader share its reads with other groups, which need the same segments at a start. The reader
    ///   calls it while another thread reads such a segment.
    package func reader(of group: String, sharingReads pause: (@Sendable () -> Void)? = nil) -> HistoryReader {
        state.withLock { state in
            let history = state.manifest.groups[group] ?? GroupHistory(number: 0)
            return HistoryReader(
                history: history, disk: disk, pin: Pin(history.files, self, &state.pins),
                cache: pause.map { SegmentCache(store: self, contents: cache, pause: $0) })
        }
    }

    /// Returns a reader that keeps only the database files of a snapshot from being deleted. Another reader must still keep those files.
    package func reader(ofDatabaseIn snapshot: Snapshot) -> HistoryReader {
        state.withLock {
            HistoryReader(
                history: GroupHistory(number: 0), disk: disk,
                pin: Pin(snapshot.databaseFiles.map(\.file), self, &$0.pins))
        }
    }

    /// Lowers the memory of shared reads.
    package func limitSharedReads(toBytes bytes: Int) { cache.bytesMax.min(bytes, ordering: .relaxed) }

    /// Frees the memory of shared reads, if no reader has used it since the last call.
    package func forgetIdleReads() { cache.forgetIfIdle() }

    /// Returns the bytes that a group takes on the disk. Groups that share a segment divide its whole size among them.
    package func bytesOnDisk(of group: String) -> Int {
        state.withLock { state in
            guard let history = state.manifest.groups[group] else { return 0 }
            let snapshotBytes = history.snapshots.fileSizes.values.reduce(0, +)
            return history.extents.reduce(snapshotBytes) { sum, extent in
                let live = max(state.liveBytes[extent.segment] ?? 0, 1)
                return sum + max(size(of: extent.segment), live) * extent.ownBytes / live
            }
        }
    }

    /// The bytes of the segments that belong to no group, and wait for another use.
    package var spareBytes: Int {
        state.withLock { state in
            var count = state.spares.count
            if let tail = state.manifest.tail, state.liveBytes[tail.segment, default: 0] == 0 { count += 1 }
            return count * segmentBytes
        }
    }

    private func size(of segment: Segment) -> Int { segment.archiveBytes ?? segmentBytes }

    /// Returns the segments that are no longer written and less full than a percentage, and keeps them from being used again.
    func pinSparseSegments(belowPercent percent: Int) -> (segments: [Segment], manifest: Manifest, pin: Pin) {
        state.withLock { state in
            let sparse = state.liveBytes.filter { $1 < size(of: $0) * percent / 100 }.keys
                .filter { $0 != state.manifest.tail?.segment && !state.unreadable.contains($0) }
                .sorted { $0.file < $1.file }
            return (sparse, state.manifest, Pin(sparse.map(\.file), self, &state.pins))
        }
    }

    func noteUnreadable(_ segment: Segment) { state.withLock { _ = $0.unreadable.insert(segment) } }

    /// Begins the top layer of a snapshot. The manifest must have been written first.
    package func makeSnapshot(at position: LogPosition, over layers: [Snapshot.Layer] = []) throws(LogError)
        -> SnapshotWriter
    {
        try SnapshotWriter(pinNewFile(Self.snapshotPrefix), at: position, over: layers, on: disk)
    }

    /// True if the next segment would have to be filled while commits wait. A log that has used less than an eighth of its
    /// segment may be idle, and needs no second segment yet.
    package var needsSpare: Bool {
        state.withLock { state in
            guard state.spares.isEmpty, let tail = state.manifest.tail else { return false }
            return tail.offset > segmentBytes / 8
        }
    }

    /// False if a further segment would fill the disk. The node goes on with its present segment then.
    package var hasRoomForSpare: Bool { disk.space.map { $0.freeBytes > segmentBytes + segmentBytes / 8 } ?? true }

    /// Makes a file of zeros for a later segment. The zeros are written unless the batches are large, because a commit into space that is
    /// only allocated needs a second flush.
    package func makeSpare() throws(LogError) {
        let pin = pinNewFile(Self.segmentPrefix)
        let file = try disk.open(pin.files[0], forWriting: true, isDirect: true)
        let isAllocated = state.withLock { $0.hasLargeBatches } && file.allocate(bytes: segmentBytes)
        if !isAllocated { try writeZeros(to: file) }
        try file.sync()
        try disk.sync()
        state.withLock { $0.spares += pin.files }
        withExtendedLifetime(pin) {}
    }

    private func writeZeros(to file: any DiskFile) throws(LogError) {
        let zeros = BlockBuffer()
        zeros.append(zeros: min(segmentBytes, Self.zeroFillBytes))
        for offset in stride(from: 0, to: segmentBytes, by: zeros.count) { try file.write(zeros.bytes, at: offset) }
        withExtendedLifetime(zeros) {}
    }

    /// Keeps new files from getting some names. A file with such a name is garbage unless a manifest names it in time.
    func reserveNames(of files: Set<String>) {
        state.withLock { state in
            state.lastFile = files.compactMap(Self.number).reduce(state.lastFile, max)
            state.looseFiles.formUnion(files)
        }
    }

    /// Returns a pin on a file name that has never been used. The file is garbage unless a manifest names it in time.
    func pinNewFile(_ prefix: String) -> Pin {
        state.withLock { state in
            state.lastFile += 1
            let name = "\(prefix)\(state.lastFile)"
            state.looseFiles.insert(name)
            return Pin([name], self, &state.pins)
        }
    }

    /// Keeps files from being reused or deleted until it is released.
    final class Pin: Sendable {
        let files: [String]
        let store: LogStore

        fileprivate init(_ files: [String], _ store: LogStore, _ pins: inout [String: Int]) {
            self.files = files
            self.store = store
            for file in files { pins[file, default: 0] += 1 }
        }

        deinit {
            store.state.withLock { state in
                for file in files {
                    let remaining = state.pins[file, default: 0] - 1
                    state.pins[file] = remaining > 0 ? remaining : nil
                }
            }
        }
    }

    // MARK: - Writing

    private var openWriter: Writer {
        guard let writer else { preconditionFailure("a store must be open for writing") }
        return writer
    }

    /// Appends records as one batch, with one write and one flush. Each must be a mark, or begin at the end of its group's history.
    package func append(_ records: [(group: String, record: LogRecord)]) throws(LogError) {
        let writer = openWriter
        let items = state.withLock { state in
            records.map { (group: state.manifest.groups[$0]?.number ?? 0, record: $1) }
        }
        let (file, tail) = try tail(withRoomFor: Segment.size(of: items))
        tail.segment.encode(items, at: tail.offset, into: writer.buffer, blockBytes: disk.blockBytes)
        try file.write(writer.buffer.bytes, at: tail.offset)
        try file.sync()
        // A write to a deleted file succeeds, and is lost with the process.
        guard file.isInPlace else { throw .replaced("\(disk.path)/\(tail.segment.file)") }
        for (group, _) in records { writer.appendedGroups.insert(group) }
        let written = tail.offset..<tail.offset + writer.buffer.count
        let shares = Segment.shares(of: items, in: written.count)
        state.withLock { state in
            state.liveBytes[tail.segment, default: 0] += shares.reduce(0, +)
            for ((group, record), share) in zip(records, shares) {
                precondition(
                    record.isMark || state.manifest.groups[group]?.end == record.start,
                    "a record must continue its group's history")
                state.manifest.groups[group]?.append(record, in: tail.segment, at: written, share: share)
            }
            state.manifest.tail?.offset = written.upperBound
            state.tailBatchCount = tail.offset == 0 ? 1 : state.tailBatchCount + 1
        }
    }

    /// Returns the segment for the next batch. A batch that exceeds a whole segment lets its file grow.
    private func tail(withRoomFor size: Int) throws(LogError) -> (any DiskFile, Manifest.Tail) {
        var manifest = manifest
        if let file = openWriter.tail, let tail = manifest.tail, tail.offset + size <= tail.size { return (file, tail) }
        try checkFiles()
        let hadSpare = state.withLock { !$0.spares.isEmpty }
        if !hadSpare { try makeSpare() }
        let name = state.withLock { $0.spares.removeLast() }
        let segment = Segment(
            file: name, number: (manifest.tail?.segment.number ?? 0) + 1, directory: manifest.identity)
        let file = try disk.open(name, forWriting: true, isDirect: true)
        let tail = Manifest.Tail(segment: segment, size: segmentBytes)
        // The process that filled the file may have died before it was durable.
        if hadSpare { try file.sync() }
        manifest.tail = tail
        try save(manifest)
        openWriter.tail = file
        return (file, tail)
    }

    /// A change to the history of a group, which is created if it is missing.
    package typealias Change = (group: String, apply: @Sendable (inout GroupHistory) -> Void)

    /// Applies changes, all or none, and frees the files that are no longer needed.
    ///
    /// The cost depends on the groups that have changed, and not on the other groups. Changes without an effect write nothing.
    package func apply(_ changes: [Change]) throws(LogError) {
        let writer = openWriter
        let changed = changedHistories(after: changes)
        if changed.isEmpty, writer.manifests.isWritten { return try collectGarbage() }
        let amendment = makeAmendment(with: changed)
        let isPartial = amendment.groups.count < manifest.groups.count
        guard isPartial, writer.manifests.takesAmendment else { return try change { $0.amend(with: amendment) } }
        try checkManifests()
        try writer.manifests.amend(with: amendment)
        writer.appendedGroups = []
        state.withLock { $0.amend(with: amendment) }
        try collectGarbage()
    }

    /// Returns the histories that some changes create or alter, by group.
    private func changedHistories(after changes: [Change]) -> [String: GroupHistory] {
        let former = manifest.groups
        var lastNumber = state.withLock { $0.lastGroupNumber }
        var histories: [String: GroupHistory] = [:]
        for (group, apply) in changes {
            var history = histories[group] ?? former[group] ?? GroupHistory(number: lastNumber + 1)
            lastNumber = max(lastNumber, history.number)
            apply(&history)
            histories[group] = history
        }
        return histories.filter { $0.value != former[$0.key] }
    }

    /// Returns the amendment for some changed histories. It moves the tail, so it also has the groups with records before the tail.
    private func makeAmendment(with changed: [String: GroupHistory]) -> Manifest {
        let manifest = manifest
        var amendment = Manifest(owner: manifest.owner, identity: manifest.identity)
        amendment.tail = manifest.tail
        amendment.groups = changed
        for group in openWriter.appendedGroups where changed[group] == nil {
            amendment.groups[group] = manifest.groups[group]
        }
        return amendment
    }

    /// Removes groups and records deletions, all or none, and frees the files that are no longer needed.
    package func remove(_ groups: [String], recording deleted: [DeletedHistory], at time: Int64) throws(LogError) {
        try change { manifest in
            for group in groups { manifest.groups[group] = nil }
            if !Set(deleted).isSubset(of: manifest.deleted ?? []) { manifest.lastDeletionTime = time }
            manifest.deleted = deleted
        }
    }

    /// Changes the manifest in one step, and frees the files that are no longer needed.
    package func change(_ body: (inout Manifest) -> Void) throws(LogError) {
        try checkFiles()
        var manifest = manifest
        body(&manifest)
        try save(manifest)
        try collectGarbage()
    }

    /// Throws if another program has deleted or replaced the directory, or a file that the next start needs.
    package func checkFiles() throws(LogError) {
        guard disk.isExposed else { return }
        let writer = openWriter
        try checkManifests()
        // Read before the list: another thread may add a spare.
        let (manifest, spares) = state.withLock { ($0.manifest, $0.spares) }
        // The list needs a descriptor, and a lack of those is no reason to end the node.
        guard let files = try? Set(disk.list()) else { return }
        let lost = manifest.files.union(spares).subtracting(files).subtracting(writer.missing)
        if writer.tail?.isInPlace == false, let tail = manifest.tail {
            throw .replaced("\(disk.path)/\(tail.segment.file)")
        }
        // The damaged file is kept only for an operator, who may remove it.
        if let name = lost.filter({ $0 != manifest.damagedFile }).min() { throw .replaced("\(disk.path)/\(name)") }
    }

    /// Throws if another program has deleted or replaced the directory or a copy of the manifest.
    private func checkManifests() throws(LogError) {
        guard disk.isExposed else { return }
        let writer = openWriter
        if let lock = writer.lock as? any DiskFile, !lock.isInPlace { throw .replaced(disk.path) }
        if let name = writer.manifests.findReplaced() { throw .replaced("\(disk.path)/\(name)") }
    }

    /// Writes a whole manifest, and makes it the current manifest.
    private func save(_ manifest: Manifest) throws(LogError) {
        var manifest = manifest
        // The scan of a former process's segment is final: another one would find repaired damage again.
        if openWriter.tail == nil, manifest.tail?.segment == self.manifest.tail?.segment {
            manifest.tail?.isSealed = true
        }
        try openWriter.manifests.write(manifest)
        let liveBytes = manifest.liveBytes
        let released = self.manifest.files.subtracting(manifest.files)
        openWriter.appendedGroups = []
        state.withLock { state in
            state.manifest = manifest
            state.liveBytes = liveBytes
            state.lastGroupNumber = manifest.lastGroupNumber
            state.looseFiles.formUnion(released)
            state.isManifestWritten = true
        }
    }

    /// Returns true if ``removeGarbage(andSpares:)`` may free space. Any thread may call it.
    package func hasGarbage(countingSpares: Bool) -> Bool {
        state.withLock { state in
            // Only a lack of space is worth the first write of the manifest.
            guard state.isManifestWritten || countingSpares else { return false }
            return state.looseFiles.contains { state.pins[$0] == nil } || countingSpares && state.spares.count > 1
        }
    }

    /// Returns the size of the files that no history needs, such as an unfinished snapshot of the last process. Any thread may call it.
    package func garbageBytes() -> Int {
        let names = state.withLock { state in
            state.looseFiles.subtracting(state.pins.keys).subtracting(state.manifest.files)
        }
        // A file that cannot be opened has just been deleted.
        return names.filter { Self.number(of: $0) != nil }.compactMap {
            try? disk.open($0, forWriting: false, isDirect: false).size()
        }.reduce(0, +)
    }

    /// Deletes the files whose last reader has ended, and if asked to, all spare segments but one.
    package func removeGarbage(andSpares removesSpares: Bool) throws(LogError) {
        try apply([])
        while removesSpares, let name = state.withLock({ $0.spares.count > 1 ? $0.spares.removeLast() : nil }) {
            try disk.remove(name)
        }
    }

    /// Deletes the files that neither the manifest nor a pin needs. Some segments are kept as spares instead.
    private func collectGarbage() throws(LogError) {
        let mayHaveGarbage = state.withLock { state in
            let unpinned = state.looseFiles.subtracting(state.pins.keys)
            state.looseFiles.subtract(unpinned)
            return !unpinned.isEmpty
        }
        guard mayHaveGarbage else { return }
        // Listed first: a file is pinned before it is created.
        let files = try disk.list()
        let needed = state.withLock { $0.manifest.files.union($0.pins.keys).union($0.spares) }
        let sparesMax = isShortOfSpace ? 1 : Self.sparesMax
        for name in files where Self.number(of: name) != nil && !needed.contains(name) {
            let wantsSpare = state.withLock { $0.spares.count < sparesMax }
            if wantsSpare, try isReusableSegment(name) {
                state.withLock { $0.spares.append(name) }
            } else {
                try disk.remove(name)
            }
        }
    }

    /// True if the disk is known to lack the room for a full set of spares.
    private var isShortOfSpace: Bool {
        guard let freeBytes = disk.space?.freeBytes else { return false }
        return freeBytes < Self.sparesMax * segmentBytes
    }

    /// Returns true for a segment of the usual size. A crash may have left a shorter file, and a large batch a longer file.
    private func isReusableSegment(_ name: String) throws(LogError) -> Bool {
        guard name.hasPrefix(Self.segmentPrefix) else { return false }
        return try disk.open(name, forWriting: false, isDirect: true).size() == segmentBytes
    }

    /// Releases the directory for another writer.
    package func close() { writer = nil }
}
