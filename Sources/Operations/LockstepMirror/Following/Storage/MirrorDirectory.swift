import Glibc
import Lockstep
import LockstepLog

/// The directory of a mirror. It has the format of a data directory, and the marks of its logs are the cut. All marks of one cut are in
/// one batch, so a crash leaves a whole cut.
///
/// A log that begins anew is **staged** under another name until the cut has reached its snapshot. The former log serves the former cut
/// meanwhile.
final class MirrorDirectory {
    /// The name that stands in the place of a node's name in the manifest.
    static let ownerName = "(mirror)"
    /// The beginning of a staged log's name in the manifest. `GroupID` refuses the names that begin so.
    private static let stagingPrefix = "\n"
    /// The needed part of a segment below which it is compacted. It is larger than on a node, because a mirror keeps the
    /// entries of a large group until they have outgrown the group's whole state.
    private static let sparsePercent = 50
    /// The greatest number of segments in one compaction. The thread that copies them also renews the members' leases.
    private static let compactedSegmentsMax = 4

    let store: LogStore
    /// The record with the changes that the next ``flush()`` writes.
    var record: MirrorRecord
    private var savedRecord: MirrorRecord?
    private var queuedChanges: [(inout Manifest) -> Void] = []
    private var queuedRecords: [(group: String, record: LogRecord)] = []

    /// Locks a mirror's directory.
    ///
    /// - Parameter cluster: The name of the cluster, which creates a missing directory; nil if the directory must exist.
    convenience init(at path: String, cluster: String?) throws { try self.init(on: LocalDisk(path), cluster: cluster) }

    init(on disk: any Disk, cluster: String?) throws {
        if let owner = try Self.owner(of: disk, mustExist: cluster == nil) {
            try Self.checkIsMirror(of: cluster, owner, disk)
        }
        var access = LogStore.Access.write
        if let cluster {
            let owner = LogOwner(cluster: cluster, node: Self.ownerName)
            access = .create(Manifest(owner: owner, identity: randomNumber()))
        }
        store = try LogStore.open(disk, access)
        savedRecord = try store.manifest.record()
        record = savedRecord ?? MirrorRecord()
        // Another process may have promoted the directory before the lock was taken.
        guard store.manifest.owner.node == Self.ownerName else {
            throw LogError.otherOwner(disk.path, store.manifest.owner)
        }
        settleStagedLogs()
        record.session += 1
        try flush()
    }

    private static func checkIsMirror(of cluster: String?, _ owner: LogOwner, _ disk: any Disk) throws {
        guard owner.node == ownerName else {
            throw LockstepError(
                .invalidConfiguration,
                """
                "\(disk.path)" is no mirror: it belongs to the node "\(owner.node)" of the cluster "\(owner.cluster)". Nothing was \
                changed. If the mirror was promoted already, start that node with the directory. A new mirror needs an empty directory.
                """)
        }
        if let cluster, cluster != owner.cluster {
            throw LockstepError(
                .invalidConfiguration,
                "\"\(disk.path)\" is the mirror of the cluster \"\(owner.cluster)\". Nothing was changed. Name an empty directory."
            )
        }
    }

    /// Deals with the staged logs that a former process has left. A log that the cut has reached takes its group's
    /// place, and any other staged log is discarded.
    private func settleStagedLogs() {
        for (key, history) in store.manifest.groups where key.hasPrefix(Self.stagingPrefix) {
            // The mark of a log is its cut, and 0 means that the log has no cut.
            let isBeforeFirstCut = history.marked == 0
            if isBeforeFirstCut {
                change { $0.groups[key] = nil }
            } else {
                unstage(String(key.dropFirst(Self.stagingPrefix.count)))
            }
        }
    }

    deinit { store.close() }

    /// Returns the owner of a directory, without locking it; nil if the directory has none.
    static func owner(of disk: any Disk, mustExist: Bool = false) throws -> LogOwner? {
        do {
            _ = try disk.list()
        } catch {
            // A directory that cannot be read may still have an owner.
            guard !mustExist, case .failed(_, _, errno: ENOENT) = error else { throw error }
            return nil
        }
        do {
            return try LogStore.open(disk, .read).manifest.owner
        } catch {
            guard case .empty = error else { throw error }
            guard !mustExist else {
                throw LockstepError(
                    .invalidConfiguration,
                    "There is no mirror in \"\(disk.path)\". Name the directory of `lockstep mirror run`.")
            }
            return nil
        }
    }

    /// Returns the name under which the manifest has a group's staged log.
    static func stagingKey(of group: String) -> String { stagingPrefix + group }

    /// The groups that have a cut.
    var groups: [String: GroupHistory] { store.manifest.groups.filter { !$0.key.hasPrefix(Self.stagingPrefix) } }

    /// Throws if a member has said that another mirror has replaced this mirror.
    func checkIsNotReplaced() throws {
        guard record.isReplaced else { return }
        throw LockstepError(
            .invalidConfiguration,
            "Another mirror has replaced \"\(store.disk.path)\", so this directory can neither follow nor be promoted. Use that mirror."
        )
    }

    // MARK: - Writing

    /// Queues a change of the manifest. The changes of one ``flush()`` come before its records.
    func change(_ body: @escaping (inout Manifest) -> Void) { queuedChanges.append(body) }

    /// Queues a record for the log with a name in the manifest.
    func append(_ record: LogRecord, to key: String) { queuedRecords.append((key, record)) }

    /// Puts a staged log in the place of the former log of its group.
    func unstage(_ group: String) {
        change { $0.groups[group] = $0.groups.removeValue(forKey: Self.stagingKey(of: group)) }
    }

    /// Writes ``record`` and the queued changes to the manifest, and then the queued log records, all durably.
    func flush() throws {
        if !queuedChanges.isEmpty || record != savedRecord {
            let bytes = try WireWriter.bytes(of: record)
            try store.change { manifest in
                for change in queuedChanges { change(&manifest) }
                manifest.mirroring = bytes
            }
            queuedChanges = []
            savedRecord = record
        }
        try flushRecords()
    }

    /// Writes the queued log records. Call this method before ``change(_:)`` if the change must come after those
    /// records, because one ``flush()`` writes its changes first.
    func flushBeforeChange() throws { if !queuedRecords.isEmpty { try flush() } }

    private func flushRecords() throws {
        guard !queuedRecords.isEmpty else { return }
        try store.append(exchange(&queuedRecords, with: []))
    }

    /// Frees some of the segments whose entries are mostly no longer needed.
    func compact() throws {
        // All copies are written before any segment is freed.
        let segmentsThatFit = (store.disk.space?.freeBytes ?? .max) / store.segmentBytes
        let limit = min(Self.compactedSegmentsMax, segmentsThatFit)
        let changes = try store.compact(belowPercent: Self.sparsePercent, limit: limit)
        if !changes.isEmpty { try store.apply(changes) }
    }

    // MARK: - The cut

    /// Reads the files that a promotion needs of a group, and returns its history up to the cut.
    ///
    /// - Throws: `LogError.damaged` if they cannot be read.
    func verifiedCut(of group: String) throws -> GroupHistory {
        var reader = store.reader(of: group)
        let index = reader.history.marked
        guard let snapshot = reader.history.snapshots.last(where: { $0.position.index <= index }) else {
            throw LogError.damaged(store.disk.path, "\"\(group)\" has no snapshot before its cut")
        }
        var position = snapshot.position
        for layer in snapshot.layers { try reader.verify(layer) }
        for file in snapshot.databaseFiles { try reader.verify(file) }
        try reader.forEachRecord(from: position.index, to: index) { position = $0.end }
        guard position.index == index else {
            throw LogError.damaged(store.disk.path, "\"\(group)\" ends before its cut")
        }
        reader.history.truncate(to: position)
        reader.history.isDamaged = false
        return reader.history
    }
}
