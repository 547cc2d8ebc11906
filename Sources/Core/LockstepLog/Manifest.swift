/// The node to which a data directory belongs.
package struct LogOwner: Sendable, Hashable, Codable {
    package let cluster: String
    package let node: String

    package init(cluster: String, node: String) {
        self.cluster = cluster
        self.node = node
    }
}

/// A history of a group that was deleted. A later group of the same name has another origin.
package struct DeletedHistory: Sendable, Hashable, Codable {
    /// The number of deletions that a cluster and a data directory remember.
    package static let countMax = 1000

    package let group: String
    package let origin: UInt64

    package init(group: String, origin: UInt64) {
        self.group = group
        self.origin = origin
    }
}

/// The table of contents of a data directory. Only the batches behind ``tail`` are newer.
package struct Manifest: Sendable, Codable {
    /// The version of the layout of all files.
    package static let format: UInt64 = 5

    package var owner: LogOwner
    /// A random number: a directory that was lost and made anew is another one.
    package let identity: UInt64
    package var groups: [String: GroupHistory] = [:]
    /// The segment that is being written.
    package internal(set) var tail: Tail?
    /// The last segment in which batches were given up behind damage. It is kept for an operator.
    package internal(set) var damagedFile: String?
    /// The time at which a backup was made, in nanoseconds since 1970; nil in a data directory.
    package var backupTime: Int64?
    /// The groups of which a backup may lack answered updates; nil in a data directory.
    package var incompleteGroups: [String]?
    /// The latest deletions, oldest first; nil before the first deletion.
    package internal(set) var deleted: [DeletedHistory]?

    /// The bytes that `LockstepMirror` keeps in the directory of a node, a mirror or a witness.
    package var mirroring: [UInt8]?
    /// True if the mirror of this directory's cluster was promoted, so that the node must not start again.
    package var isSuperseded: Bool?

    package struct Tail: Sendable, Codable {
        package let segment: Segment
        /// The least size of the file, in bytes.
        let size: Int
        package internal(set) var offset = 0
        /// True if no batch behind the offset counts.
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

    /// Adds the batches that were written since this manifest. A torn last batch ends the log; any other flaw is damage.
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
        while case let start = scanner.offset, let items = scanner.next() {
            for ((group, record), share) in zip(items, Segment.shares(of: items, in: scanner.offset - start)) {
                guard let name = names[group], record.isMark || groups[name]?.end == record.start else { return false }
                groups[name]?.append(record, in: tail.segment, at: start..<scanner.offset, share: share)
            }
            self.tail?.offset = scanner.offset
        }
        let size = try disk.open(tail.segment.file, forWriting: false, isDirect: true).size()
        return !scanner.isVouchedFor && size >= tail.size
    }
}

/// Turns a manifest into bytes and back. The encoding belongs to the module above this one.
package struct ManifestCoding: Sendable {
    let encode: @Sendable (Manifest) -> [UInt8]
    let decode: @Sendable ([UInt8]) -> Manifest?

    package init(encode: @escaping @Sendable (Manifest) -> [UInt8], decode: @escaping @Sendable ([UInt8]) -> Manifest?)
    {
        self.encode = encode
        self.decode = decode
    }
}
