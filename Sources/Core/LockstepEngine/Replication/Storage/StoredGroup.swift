import LockstepLog

/// The replicas whose disks an entry must reach before it runs, from one view on, and the directories that decide on a recovery.
package struct HolderSet: Sendable, Hashable, Codable {
    package struct ID: Sendable, Hashable, Codable, Comparable {
        package let term: UInt64
        package let view: UInt64

        package static func < (one: ID, other: ID) -> Bool { (one.term, one.view) < (other.term, other.view) }
    }

    package let id: ID
    /// The names of the holders, by the identities of their data directories.
    package let holders: [UInt64: String]
    /// The names of the voters, by the identities of their data directories. Most voters are holders, and a holder may have no vote.
    package let voters: [UInt64: String]
    /// The `failureTimeout` of each replica in nanoseconds, by name. A replica that is no holder has a lease too.
    let leases: [String: Int64]

    /// The least number of voters that is a majority.
    package var majority: Int { voters.count / 2 + 1 }

    /// True if some majority of the voters contains just one holder, as with two holders of three voters.
    package var isThin: Bool { votingHolderCount + majority <= voters.count + 1 }

    /// The number of holders that are voters.
    var votingHolderCount: Int { holders.keys.count { voters[$0] != nil } }

    /// Returns true if another set differs from this set by its ID at most.
    func isLike(_ other: HolderSet) -> Bool { (holders, voters, leases) == (other.holders, other.voters, other.leases) }
}

extension [UInt64: String] {
    /// Returns the number of these holders or voters that are among some directories.
    package func count(among directories: Set<UInt64>) -> Int { keys.count(where: directories.contains) }
}

/// The promises that a data directory has given for a group. `docs/internals/recovery.md` has the rules.
package struct Vote: Sendable, Hashable, Codable {
    /// The term in which the group was created, or the identity of a restored backup; 0 before that. Logs of different
    /// origins have nothing in common.
    package var origin: UInt64 = 0
    /// The directory takes part in no earlier term.
    package var term: UInt64 = 0
    /// The last holder set that is known to be established, and those proposed since.
    package var sets: [HolderSet] = []
    /// The group's level, which never falls.
    package var level = 1
    /// The number of times that the group has moved to a promoted mirror; nil for never. A witness tells the regions apart by it.
    package var promotions: Int?
    /// The last decision about replicas that differed; nil if they never have.
    var verdict: AuditVerdict?

    /// Takes over the newer parts of another vote.
    mutating func merge(_ other: Vote) {
        verdict = laterVerdict(with: other)
        origin = origin == 0 ? other.origin : origin
        term = max(term, other.term)
        level = max(level, other.level)
        let ownPromotions = promotions ?? 0
        if let otherPromotions = other.promotions, otherPromotions > ownPromotions { promotions = otherPromotions }
        guard let theirs = other.sets.last?.id else { return }
        if sets.last.map({ $0.id < theirs || $0.id == theirs && sets.count > other.sets.count }) ?? true {
            sets = other.sets
        }
    }
}

/// The metadata that a data directory keeps with a group's history.
package struct StoredGroup: Sendable, Hashable, Codable {
    package var vote = Vote()
    /// The actor that hosted the group last. Each read decodes the schema, which can take milliseconds.
    package var schema: ActorSchema? {
        get { encodedSchema?.value }
        set { encodedSchema = newValue.map(EncodedSchema.init) }
    }
    private var encodedSchema: EncodedSchema?
    /// The build ID of the program that hosted the group last; 0 if any build may run its updates.
    var build: UInt64 = 0
    /// True if an operator lets the next recovery go on without the missing holders.
    package var acceptsLoss = false
    /// The holders whose backups have the latest updates, if this history was restored from the backup of another node.
    package private(set) var betterBackups: [String]?
    /// The entries that the replica passes over, and that all its snapshots have passed over.
    package private(set) var skipped: Set<LogEntryID> = []
    /// The promised term at the last change of ``skipped``.
    private(set) var skipTerm: UInt64 = 0
    /// The last ``AuditVerdict`` after which this directory got a snapshot of the state that was kept.
    var snapshotVerdict: VerdictID?
    private var lastUpgrade: Upgrade?
    /// The earlier releases that have written parts of the kept history, oldest first; nil if there are none.
    var formerReleases: [FormerRelease]?
    /// The version up to which only other builds have run the updates. ``build`` must load a snapshot of at least this version.
    package internal(set) var lastForeignVersion: UInt64 = 0
    /// The comparison of this replica with the replicas of other builds; nil unless the replica's last view has mixed builds.
    package internal(set) var comparison: Comparison?
    /// The time of the last deletion of any group before this history was restored or promoted, in nanoseconds since 1970.
    /// The new cluster has no other record of that deletion.
    package internal(set) var formerDeletionTime: Int64?

    /// The relation of a directory's state to the results that the replicas of other builds have shown.
    package enum Comparison: Sendable, Hashable, Codable {
        /// The last updates may have other results in other directories, which no caller has seen. So only one such directory may be loaded.
        case pending
        /// The other replicas have shown results without waiting for this replica. So the directory must not be loaded.
        case bypassed
    }

    /// A release that has hosted the group up to an index. A restore to that time needs that release.
    struct FormerRelease: Sendable, Hashable, Codable {
        let end: UInt64
        /// The time at which the next release has taken over, in nanoseconds since 1970.
        let time: Int64
        fileprivate let build: UInt64
        /// Nil if the next release has the same schema.
        fileprivate var schema: EncodedSchema?
    }

    /// The most former releases that are remembered. Each write of a vote writes them too.
    private static let formerReleasesMax = 32

    /// A change of the build that hosts the group.
    private struct Upgrade: Sendable, Hashable, Codable {
        /// The last verdict before the change; nil if there was none.
        let verdict: VerdictID?
    }

    /// True from a change of the build until the next verdict. The first audit after an upgrade may come many restarts later.
    var wasUpgraded: Bool { lastUpgrade == Upgrade(verdict: vote.verdict?.id) }

    private enum CodingKeys: String, CodingKey {
        case vote, build, acceptsLoss, betterBackups, skipped, skipTerm, snapshotVerdict, lastUpgrade, formerReleases
        case lastForeignVersion, comparison, formerDeletionTime
        case encodedSchema = "schema"
    }

    /// Goes back to the release that hosted the group at an index and a time.
    mutating func rewindRelease(to index: UInt64, at time: Int64) {
        while let former = formerReleases?.last, former.end >= index, former.time > time {
            formerReleases?.removeLast()
            build = former.build
            encodedSchema = former.schema ?? encodedSchema
        }
    }

    /// Records the release that hosts the group from the end of a history on.
    mutating func noteRelease(_ schema: ActorSchema, build: UInt64, after history: GroupHistory, at time: Int64) {
        let former = release(endingAt: history.end.index, time: time)
        self.schema = schema
        self.build = build
        guard former.schema != nil, former.build != build else { return }
        if BuildID.differ(former.build, build) { lastForeignVersion = history.end.version }
        lastUpgrade = Upgrade(verdict: vote.verdict?.id)
        let start = history.snapshots.first?.position.index ?? 0
        succeed(former, after: (formerReleases ?? []).filter { $0.end >= start })
    }

    /// Lets any build run all updates of the history.
    package mutating func allowAnyRelease() {
        build = 0
        lastForeignVersion = 0
        if comparison == .bypassed { comparison = .pending }
    }

    /// Describes the present release for its successor, which takes over at an index and a time.
    func release(endingAt index: UInt64, time: Int64) -> FormerRelease {
        FormerRelease(end: index, time: time, build: build, schema: encodedSchema)
    }

    /// Records the releases that have come before the present release.
    mutating func succeed(_ last: FormerRelease, after earlier: [FormerRelease]) {
        var last = last
        if last.schema?.value == schema { last.schema = nil }
        formerReleases = (earlier + [last]).suffix(Self.formerReleasesMax)
    }

    fileprivate mutating func restore(as origin: UInt64, isComplete: Bool) {
        betterBackups = isComplete ? nil : vote.sets.last?.holders.values.sorted() ?? betterBackups
        vote.origin = origin
        vote.sets = []
        acceptsLoss = false
        // The operator has chosen the state by choosing the copy.
        vote.verdict = nil
        snapshotVerdict = nil
    }

    /// Returns the metadata for an empty log, with which a node waits for a restored node and does not begin the group anew.
    package func awaiting(_ node: String) -> StoredGroup {
        var waiting = StoredGroup()
        waiting.betterBackups = betterBackups ?? [node]
        waiting.vote.promotions = vote.promotions
        return waiting
    }

    /// Throws if the stored schema cannot be decoded. Any actor would otherwise count as able to load the log.
    func checkSchema(of group: GroupID, in directory: String) throws(LogError) {
        if encodedSchema != nil, schema == nil { throw .unreadableMetadata(of: group.name, in: directory) }
    }

    mutating func skip(only entries: Set<LogEntryID>) {
        skipped = entries
        skipTerm = vote.term
    }
}

/// A schema that stays in its encoding. A failover changes the vote beside it three times, and decoding the schema each time would take
/// longer than the writes.
private struct EncodedSchema: Sendable, Hashable, Codable, WireCodable {
    private let bytes: [UInt8]

    init(_ schema: ActorSchema) { bytes = WireWriter.bytes(ofPlain: schema) }

    /// The schema; nil if it cannot be decoded, which ``StoredGroup/checkSchema(of:in:)`` reports.
    var value: ActorSchema? { try? WireReader.value(in: bytes) }

    init(wire reader: inout WireReader) throws {
        let start = reader.offset
        try reader.skip()
        bytes = Array(reader.buffer[start..<reader.offset])
    }

    func write(to writer: inout WireWriter) { bytes.withUnsafeBytes { writer.writeRaw($0) } }

    init(from decoder: any Decoder) throws { self.init(try ActorSchema(from: decoder)) }

    func encode(to encoder: any Encoder) throws { try value?.encode(to: encoder) }
}

extension GroupHistory {
    package var stored: StoredGroup {
        // A new history has no metadata. `LogStore.open` refuses any other metadata that cannot be decoded.
        get { (try? WireReader.value(in: metadata)) ?? StoredGroup() }
        set { metadata = WireWriter.bytes(ofPlain: newValue) }
    }

    /// Makes the copy of a history the beginning of a new one, which has no holders yet.
    ///
    /// - Parameters:
    ///   - isComplete: False if the copy's node was no holder, so that the copy may lack answered updates.
    ///   - deletionTime: The ``Manifest/lastDeletionTime`` of the copy.
    package mutating func restore(
        as origin: UInt64, isComplete: Bool = true, afterDeletionAt deletionTime: Int64? = nil
    ) {
        if let deletionTime { stored.formerDeletionTime = deletionTime }
        let origin = end.index > 0 ? origin : 0
        stored.restore(as: origin, isComplete: isComplete)
    }

    package var skips: LogSkips {
        let stored = stored
        return LogSkips(stored.skipped, term: stored.skipTerm, snapshot: snapshots.last?.position.index ?? 0)
    }
}

extension ManifestCoding {
    // A copy that cannot be decoded is reported as damaged.
    package static let wire = Self(encode: { WireWriter.bytes(ofPlain: $0) }, decode: { try? WireReader.value(in: $0) })
}

extension LogStore {
    package static let usualSegmentBytes = 8 << 20

    /// Opens a data directory, and changes nothing in it.
    package static func open(_ disk: any Disk, _ access: Access, segmentBytes: Int = usualSegmentBytes) throws(LogError)
        -> LogStore
    {
        let store = try LogStore(disk, access, coding: .wire, segmentBytes: segmentBytes)
        // Without its metadata, a group would forget its votes and the updates that an operator has skipped.
        for (group, history) in store.manifest.groups where !history.metadata.isEmpty {
            do {
                let _: StoredGroup = try WireReader.value(in: history.metadata)
            } catch {
                store.close()
                throw LogError.unreadableMetadata(of: group, in: disk.path)
            }
        }
        return store
    }
}

extension LogError {
    fileprivate static func unreadableMetadata(of group: String, in directory: String) -> LogError {
        .damaged(
            "\(directory)/manifest-a",
            "this release cannot read the metadata of the group \"\(group)\". Run the release of Lockstep that wrote the file"
        )
    }
}

extension Manifest {
    /// Returns true if this directory was a holder of a history when it last heard of the group.
    package func holds(_ history: GroupHistory) -> Bool {
        // A restored directory has entries and no holders.
        history.stored.vote.sets.last.map { $0.holders[identity] != nil } ?? (history.end.index > 0)
    }

    /// True if the directory was restored or promoted, and has groups that have not run since.
    package var isRestored: Bool {
        backupTime == nil && groups.values.contains { $0.end.index > 0 && $0.stored.vote.sets.isEmpty }
    }
}

extension LogStore {
    /// Creates the directory of a further node of a restored cluster. A majority of empty directories would begin the groups anew while the
    /// restored node is away, and this directory waits for that node.
    package static func prepare(_ disk: any Disk, for node: String, awaiting restored: Manifest) throws(LogError) {
        var empty = Manifest(owner: LogOwner(cluster: restored.owner.cluster, node: node), identity: randomNumber())
        empty.denials = restored.denials
        try disk.checkIsUnused()
        let store = try open(disk, .create(empty))
        defer { store.close() }
        try store.change { manifest in
            for (group, history) in restored.groups where history.end.index > 0 {
                manifest[creating: group].stored = history.stored.awaiting(restored.owner.node)
            }
        }
    }
}

extension LockstepError {
    package init(_ error: LogError) {
        let code: Code =
            switch error {
            case .failed, .damaged, .replaced: .storageFailed
            case .locked, .otherOwner, .empty, .notEmpty, .unfinished, .backup, .superseded: .invalidConfiguration
            case .olderFormat, .newerFormat: .incompatible
            }
        self.init(code, error.description, cause: error)
    }

    /// Wraps any error from work on a data directory.
    package init(storage error: any Error) {
        self =
            error as? LockstepError ?? (error as? LogError).map(Self.init)
            ?? Self(.storageFailed, "\(error)", cause: error)
    }
}
