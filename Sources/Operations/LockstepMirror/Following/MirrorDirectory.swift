import Glibc
import Lockstep
import LockstepLog

/// The record that a mirror's directory keeps beside the logs.
struct MirrorRecord: Codable, Sendable, Equatable {
    var id = randomNumber() >> 1
    var replaced: Set<UInt64> = []
    var session: UInt64 = 0
    var seeds: [NodeAddress] = []
    /// The addresses of the last known members, which stand in for seeds that are gone.
    var addresses: [NodeAddress] = []
    var promotions = 0
    /// True once all members of one view have accepted this mirror. Before that it grants no lease, and has no cut.
    var isAttached = false
    /// True once a member has said that another mirror has replaced this one.
    var isReplaced = false
    /// The fence of each member, by name.
    var policies: [String: MirrorPolicy] = [:]
    /// The cut has all updates that were answered before this time of the primary cluster; nil before the first cut.
    var completeUntil: Int64?
    /// The number by which a witness recognizes a repeat of this directory's promotion.
    var attempt: UInt64?
    /// True if the primary cluster has ended for good, and the cut has all its updates.
    var isDrained = false
}

/// The directory of a mirror. It has the format of a data directory, and the marks of its logs are the cut. All marks of one cut are in
/// one batch, so a crash leaves a whole cut.
///
/// A log that begins anew is **staged** under another name until the cut has reached its snapshot. The former log serves the former cut
/// meanwhile.
final class MirrorDirectory {
    static let ownerName = "(mirror)"
    private static let stagingPrefix = "\n"

    let store: LogStore
    var record: MirrorRecord
    private var savedRecord: MirrorRecord?
    private var changes: [(inout Manifest) -> Void] = []
    private var records: [(group: String, record: LogRecord)] = []

    /// Locks a mirror's directory.
    ///
    /// - Parameter cluster: The name of the cluster, which creates a missing directory; nil if the directory must exist.
    convenience init(at path: String, cluster: String?) throws { try self.init(on: LocalDisk(path), cluster: cluster) }

    init(on disk: any Disk, cluster: String?) throws {
        if let owner = try Self.owner(of: disk, mustExist: cluster == nil) {
            guard owner.node == Self.ownerName else {
                throw LockstepError(
                    .invalidConfiguration,
                    """
                    "\(disk.path)" is no mirror: it belongs to the node "\(owner.node)" of the cluster "\(owner.cluster)". Nothing was \
                    changed. If the mirror was promoted already, start that node with the directory. A new mirror needs an empty directory.
                    """)
            }
            guard owner.cluster == cluster ?? owner.cluster else {
                throw LockstepError(
                    .invalidConfiguration,
                    "\"\(disk.path)\" is the mirror of the cluster \"\(owner.cluster)\". Nothing was changed. Name an empty directory."
                )
            }
        }
        let empty = cluster.map {
            Manifest(owner: LogOwner(cluster: $0, node: Self.ownerName), identity: randomNumber())
        }
        store = try LogStore.open(disk, empty.map { .create($0) } ?? .write)
        savedRecord = try store.manifest.record()
        record = savedRecord ?? MirrorRecord()
        // Another process may have promoted the directory before the lock was taken.
        guard store.manifest.owner.node == Self.ownerName else {
            throw LogError.otherOwner(disk.path, store.manifest.owner)
        }
        for key in store.manifest.groups.keys where key.hasPrefix(Self.stagingPrefix) {
            let group = String(key.dropFirst())
            if store.manifest.groups[key]?.marked == 0 { change { $0.groups[key] = nil } } else { unstage(group) }
        }
        record.session += 1
        try flush()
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

    static func stagingKey(of group: String) -> String { stagingPrefix + group }

    /// The groups that have a cut.
    var groups: [String: GroupHistory] { store.manifest.groups.filter { !$0.key.hasPrefix(Self.stagingPrefix) } }

    // MARK: - Writing

    /// Queues a change of the manifest. The changes of one ``flush()`` come before its records.
    func change(_ body: @escaping (inout Manifest) -> Void) { changes.append(body) }

    func append(_ record: LogRecord, to key: String) { records.append((key, record)) }

    /// Puts a staged log in the place of the former log of its group.
    func unstage(_ group: String) {
        change { $0.groups[group] = $0.groups.removeValue(forKey: Self.stagingKey(of: group)) }
    }

    /// Makes the record and all queued work durable.
    func flush() throws {
        if !changes.isEmpty || record != savedRecord {
            let bytes = try WireWriter.bytes(of: record)
            try store.change { manifest in
                for change in changes { change(&manifest) }
                manifest.mirroring = bytes
            }
            changes = []
            savedRecord = record
        }
        try flushRecords()
    }

    /// Writes the queued records, so that a change can follow them.
    func flushBeforeChange() throws { if !records.isEmpty { try flush() } }

    private func flushRecords() throws {
        guard !records.isEmpty else { return }
        try store.append(exchange(&records, with: []))
    }

    /// Frees the segments that only quiet groups still need.
    func compact() throws {
        let changes = try store.compact()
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
        try reader.forEachRecord(from: position.index, to: index) { position = $0.end }
        guard position.index == index else {
            throw LogError.damaged(store.disk.path, "\"\(group)\" ends before its cut")
        }
        reader.history.truncate(to: position)
        reader.history.isDamaged = false
        return reader.history
    }
}
