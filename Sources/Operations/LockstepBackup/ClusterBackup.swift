import Glibc
import Lockstep
import LockstepLog
import Logging

/// Copies all durable groups of a running cluster as of one moment. `docs/internals/backup.md` has the rules.
package final class ClusterBackup {
    package enum Event {
        case copied(bytes: Int)
        case verifying
        /// An attempt has failed, and another attempt follows.
        case retrying(reason: String)
    }

    /// The time within which all groups must have a holder and reach the cut. It outlasts a failover or a restart.
    private static let cutTimeout = Duration.seconds(60)
    private static let roundPauseMicroseconds: UInt32 = 2_000
    private static let attemptPauseMicroseconds: UInt32 = 200_000
    private static let restNanosecondsMax: Int64 = 100_000_000
    /// The most attempts that begin to copy.
    private static let copiesMax = 5

    /// True if the copy rests for as long as it works, which leaves the writers most of the members' disks.
    package var rests = true
    /// The bytes that the members have sent.
    package private(set) var bytesCopied = 0

    private let client: ClientConfiguration
    private let disk: any Disk
    private let base: LogStore?
    private let logger: Logger
    private let note: (Event) -> Void
    /// Nil until the cluster has answered, so that a wrong setting leaves no files.
    private var writer: BackupWriter?
    private var copyCount = 0
    private var restedAt = now()
    private var deadline = cutTimeout.deadline
    /// The member whose files of each group this backup or its base has.
    private var formerSources: [String: String]
    /// The members whose copies of a group are damaged.
    private var damagedHolders: [String: Set<String>] = [:]

    /// - Parameter base: An earlier backup, whose files need not be copied again.
    package init(
        of client: ClientConfiguration, to disk: any Disk, after base: LogStore?, logger: Logger,
        note: @escaping (Event) -> Void
    ) {
        self.client = client
        self.disk = disk
        self.base = base
        self.logger = logger
        self.note = note
        formerSources = base?.manifest.backup?.sources ?? [:]
    }

    /// Blocks until the backup is verified and durable.
    package func run() throws {
        var lastReason: String?
        while true {
            do {
                return try attempt()
            } catch let interruption as Members.Interruption {
                guard now() < deadline, copyCount < Self.copiesMax else {
                    throw LockstepError(.timedOut, "The backup has failed. \(interruption.reason)")
                }
                if interruption.reason != lastReason { note(.retrying(reason: interruption.reason)) }
                lastReason = interruption.reason
                usleep(Self.attemptPauseMicroseconds)
            }
        }
    }

    private func attempt() throws {
        let members = try Members(of: client, logger: logger)
        let (cut, surveys) = try findCut(among: members)
        let pinned = try members.pin()
        var sources: [String: String] = [:]
        for (group, log) in cut.logs { sources[group] = try chooseSource(of: group, log, at: cut.time, among: pinned) }
        formerSources = sources
        members.keep(only: Set(sources.values))

        let empty = Manifest(owner: LogOwner(cluster: client.cluster, node: members.names[0]), identity: randomNumber())
        let writer = try writer ?? BackupWriter(on: disk, as: empty, after: base, coding: .wire)
        self.writer = writer
        try copy(cut, from: sources, pinned, members, with: writer)

        let voters = sources.flatMap { pinned[$1]?.histories[$0]?.voterNames ?? [] }
        let dormant = Set(cut.logs.keys).subtracting(surveys.values.flatMap(\.active))
        try writer.finish(nodes: Set(members.names + voters).sorted(), dormantGroups: dormant) { manifest in
            manifest.backupTime = cut.time
            manifest.denials = pinned.values.reduce(Denials()) { $0.merging($1.revocations) }
            // Each member has recorded the deletion after it had happened.
            manifest.lastDeletionTime = surveys.values.compactMap(\.lastDeletionTime).min()
        }
    }

    private func findCut(among members: Members) throws -> (CutSearch.Cut, [String: BackupSurvey]) {
        var search = CutSearch()
        while true {
            let surveys = try members.survey()
            switch search.add(surveys) {
            case .found(let cut):
                guard !cut.logs.isEmpty else { throw members.interruption("The cluster has no durable group.") }
                return (cut, surveys)
            case .lacksHolder(let group):
                throw members.interruption(
                    "No member that answers is a holder of \"\(group)\". Check that group with `lockstep status`.")
            case .awaits(let group):
                guard now() < deadline else {
                    throw members.interruption(
                        "\"\(group)\" does not reach the time of the other groups. Check `lockstep status`, and the clocks of the hosts."
                    )
                }
                usleep(Self.roundPauseMicroseconds)
            }
        }
    }

    /// Returns the holder with the most of its recovery window, then the former source, then the holder with the longest history.
    private func chooseSource(
        of group: String, _ log: CutSearch.Log, at time: Int64, among pinned: [String: PinnedHistories]
    ) throws -> String {
        let holders = Set(log.holders).subtracting(damagedHolders[group] ?? [])
        guard !holders.isEmpty else {
            throw LockstepError(
                .storageFailed,
                "The history of \"\(group)\" is damaged on all its holders. Run `lockstep log verify` on their data directories."
            )
        }
        let windowStart = pinned.values.compactMap(\.windowStart).min()
        let ranks = holders.compactMap { name -> (Int64, Int, Int64, name: String)? in
            guard let history = pinned[name]?.histories[group], history.canBeCut(at: time, in: log),
                let first = history.snapshots.first
            else { return nil }
            let reach = max(first.position.time, windowStart ?? 0)
            return (windowStart == nil ? 0 : reach, formerSources[group] == name ? 0 : 1, reach, name)
        }
        guard let best = ranks.min(by: <) else {
            throw Members.Interruption(reason: "The holders of \"\(group)\" have moved past the moment of the backup.")
        }
        return best.name
    }

    private func rest() {
        usleep(UInt32(min(now() - restedAt, Self.restNanosecondsMax) / 1000))
        restedAt = now()
    }

    private func copy(
        _ cut: CutSearch.Cut, from sources: [String: String], _ pinned: [String: PinnedHistories], _ members: Members,
        with writer: BackupWriter
    ) throws {
        copyCount += 1
        defer { deadline = Self.cutTimeout.deadline }
        let parts = pinned.map { name, pinned in
            BackupWriter.Source(
                node: name, directory: pinned.directory, histories: pinned.histories.filter { sources[$0.key] == name }
            ) { [self] file, bytes in
                if rests { rest() }
                let piece = try members.read(bytes, of: file, at: name)
                bytesCopied += piece.count
                note(.copied(bytes: bytesCopied))
                return piece
            }
        }
        do {
            try writer.copy(parts, until: cut.time, upTo: cut.logs.mapValues(\.index)) {
                members.keep(only: [])
                note(.verifying)
            }
        } catch let damage as BackupWriter.Damage {
            var sentences: [String] = []
            for (group, source) in sources.sorted(by: <) {
                guard let error = damage.groups[group] else { continue }
                let mayBeOfBase = writer.distrustFiles(of: group)
                if !mayBeOfBase { damagedHolders[group, default: []].insert(source) }
                sentences.append(
                    "The copy of \"\(group)\" from \"\(source)\"\(mayBeOfBase ? " and the base" : "") is not intact. \(error)"
                )
            }
            throw Members.Interruption(reason: sentences.joined(separator: "\n"))
        }
    }
}

extension GroupHistory {
    var voterNames: [String] { stored.vote.sets.last?.voters.values.sorted() ?? [] }

    fileprivate func canBeCut(at time: Int64, in log: CutSearch.Log) -> Bool {
        // A signature of later entries would be lost with those entries.
        let keepsSignature = signedHead.map { $0.position.time <= time && $0.position.index <= log.index } ?? true
        return stored.vote.origin == log.origin && !isDamaged && end.index >= log.index && keepsSignature
            && lastSnapshot(until: time, upTo: log.index) != nil
    }
}
