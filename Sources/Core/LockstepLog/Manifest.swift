/// The table of contents of a data directory. Only the batches after ``tail`` are newer.
package struct Manifest: Sendable, Codable {
    /// The version of the layout of all files, and of the state and the logs of Lockstep's own actors. No other format is opened.
    package static let format: UInt64 = 9

    package var owner: LogOwner
    /// A random number: a directory that was lost and made anew is another one.
    package let identity: UInt64
    package var groups: [String: GroupHistory] = [:]
    /// The segment that is being written.
    package internal(set) var tail: Tail?
    /// The last segment in which batches were given up after damage. It is kept for an operator.
    package internal(set) var damagedFile: String?
    /// The time at which a backup was made, in nanoseconds since 1970; nil in a data directory.
    package var backupTime: Int64?
    /// Nil unless this is the backup of a whole cluster.
    package internal(set) var backup: BackupRecord?
    /// The groups of which a backup may lack answered updates; nil in a data directory.
    package var incompleteGroups: [String]?
    /// The latest deletions, oldest first; nil before the first deletion.
    package internal(set) var deleted: [DeletedHistory]?

    /// The time at which the last deletion was recorded, in nanoseconds since 1970. A restore to an earlier time would lack that group.
    package var lastDeletionTime: Int64?
    /// The revoked credentials and the removed nodes; nil before the first of them.
    package var denials: Denials?
    /// The encoded voters of the node's cluster; nil in a cluster of one host, and before the node's first view.
    package var voters: [UInt8]?
    /// The bytes that `LockstepMirror` keeps in the directory of a node, a mirror or a witness.
    package var mirroring: [UInt8]?
    /// True if the mirror of this directory's cluster was promoted, so that the node must not start again.
    package var isSuperseded: Bool?

    /// The end of the log.
    package struct Tail: Sendable, Codable {
        package let segment: Segment
        /// The least size of the file, in bytes.
        let size: Int
        /// The offset in the file at which the next batch begins.
        package internal(set) var offset = 0
        /// True if no batch after the offset counts.
        var isSealed = false
    }

    /// Creates the manifest of an empty directory.
    package init(owner: LogOwner, identity: UInt64) {
        self.owner = owner
        self.identity = identity
    }

    /// The names of the files that are in use.
    package var files: Set<String> {
        Set(groups.values.flatMap(\.files) + [tail?.segment.file, damagedFile].compactMap(\.self))
    }

    /// The history of a group, which is created if it is missing.
    package subscript(creating group: String) -> GroupHistory {
        get { groups[group] ?? GroupHistory(number: lastGroupNumber + 1) }
        set { groups[group] = newValue }
    }

    /// The greatest number of a group; 0 if the directory has no group.
    var lastGroupNumber: UInt64 { groups.values.map(\.number).max() ?? 0 }

    /// Takes over the groups and the tail of an amendment, which is a manifest with only the groups that have changed.
    mutating func amend(with amendment: Manifest) {
        groups.merge(amendment.groups) { _, changed in changed }
        tail = amendment.tail
    }

    /// The bytes of each segment that some group still needs.
    var liveBytes: [Segment: Int] {
        Dictionary(groups.values.lazy.flatMap(\.extents).map { ($0.segment, $0.ownBytes) }, uniquingKeysWith: +)
    }

    /// Adds the batches that were written since this manifest. A torn last batch ends the log; any other defect is damage.
    mutating func readTail(on disk: any Disk) throws(LogError) {
        guard let tail, !tail.isSealed else { return }
        do {
            if try readBatches(of: tail, on: disk) { return }
        } catch {
            guard case .damaged = error else { throw error }
        }
        damagedFile = tail.segment.file
        for name in groups.keys { groups[name]?.isDamaged = true }
    }

    /// Returns false if a durable batch is missing.
    private mutating func readBatches(of tail: Tail, on disk: any Disk) throws(LogError) -> Bool {
        let names = Dictionary(groups.map { ($1.number, $0) }) { first, _ in first }
        var scanner = try Segment.Scanner(tail.segment, tail.offset..<Int.max, on: disk, into: BlockBuffer())
        while let (items, bytes) = scanner.nextWithRange() {
            for ((group, record), share) in zip(items, Segment.shares(of: items, in: bytes.count)) {
                guard let name = names[group] else { return false }
                let continuesHistory = record.isMark || groups[name]?.end == record.start
                guard continuesHistory else { return false }
                groups[name]?.append(record, in: tail.segment, at: bytes, share: share)
            }
            self.tail?.offset = scanner.offset
        }
        let size = try disk.open(tail.segment.file, forWriting: false, isDirect: true).size()
        return !scanner.hasLaterBatch && size >= tail.size
    }
}
