import LockstepLog

/// The logs from which a recovery may load a group, and the entries that it skips. `docs/internals/recovery.md` has the rules.
struct LogChoice {
    /// The entries that all replicas skip in the new term.
    private(set) var skipped: Set<LogEntryID> = []
    /// The offers of the longest log, by directory; none if the group is new.
    private var longest: [UInt64: LogOffer] = [:]

    init(among offers: [UInt64: LogOffer]) {
        let all = offers.sorted { $0.key < $1.key }.map(\.value)
        guard let best = all.max(by: { ($0.end, $0.skips.snapshot) < ($1.end, $1.skips.snapshot) }) else { return }
        longest = offers.filter { $1.end == best.end && $1.end.index > 0 }
        func hasRun(_ entry: LogEntryID) -> Bool {
            all.contains { $0.end.term == best.end.term && $0.skips.hasRun(entry) }
        }
        // A skip lapses when the group recovers without its directory: the entry may have run since.
        let asked = all.filter { $0.end == best.end || $0.skips.term >= best.end.term }.flatMap(\.skips.entries)
        skipped = best.skips.entries.filter { $0.index <= best.skips.snapshot }.union(asked.filter { !hasRun($0) })
        guard loadable.isEmpty, let crash = lastCrash, !hasRun(crash) else { return }
        skip(crash, forgettingUpTo: best.skips.snapshot)
    }

    /// The offers of the members that can load the longest log.
    var loadable: [UInt64: LogOffer] {
        longest.filter { _, offer in
            switch offer.obstacle {
            case .otherRelease, .uncompared: false
            case .crash(let entry): skipped.covers(entry) && offer.skips.agrees(with: skipped)
            case nil: offer.skips.agrees(with: skipped)
            }
        }
    }

    /// Returns those of some loadable directories that certainly have equal states.
    ///
    /// Of the directories whose comparison was pending, one at most counts. It is of the lowest level, so that all members can read its state.
    static func sources(among directories: Set<UInt64>, of offers: [UInt64: LogOffer]) -> Set<UInt64> {
        let pending = directories.compactMap { directory in
            offers[directory].flatMap { $0.isPending ? (level: $0.level, directory: directory) : nil }
        }
        guard pending.count == directories.count, let first = pending.min(by: <) else {
            return directories.subtracting(pending.map(\.directory))
        }
        return [first.directory]
    }

    /// The reason why no member can load the longest log, as readable text; nil if one can, or if the group is new.
    var problem: String? {
        guard !longest.isEmpty, loadable.isEmpty else { return nil }
        guard lastCrash == nil else {
            return """
                an update has crashed the members with the longest log, and cannot be skipped. To run it again, delete the \
                files "crash-…" in their data directories
                """
        }
        return """
            another release has acknowledged its last updates, and no member has their result. Start that release on the \
            member that stopped last, or see `lockstep log allow-release`
            """
    }

    /// The latest call in which a member with the longest log has crashed. That member has run all earlier calls.
    private var lastCrash: LogEntryID? {
        let crashes = longest.values.compactMap { if case .crash(let entry) = $0.obstacle { entry } else { nil } }
        return crashes.max(by: Self.precedes)
    }

    /// Adds a skip. At the limit it replaces the oldest skip, if a snapshot covers that skip.
    private mutating func skip(_ entry: LogEntryID, forgettingUpTo snapshot: UInt64) {
        if skipped.count >= LogSkips.countMax {
            guard let oldest = skipped.min(by: Self.precedes), oldest.index <= snapshot else { return }
            skipped.remove(oldest)
        }
        skipped.insert(entry)
    }

    private static func precedes(_ one: LogEntryID, _ other: LogEntryID) -> Bool {
        (one.index, one.call) < (other.index, other.call)
    }
}
