import DequeModule

/// The work that updates have left outside their group. This is replicated state, equal on all replicas.
struct Outbox {
    /// A call of another group, or an external effect.
    struct Entry: Codable, Sendable {
        /// The group that is called, nil for an external effect.
        let target: Target?
        /// The message of the call, or the effect, encoded.
        let bytes: [UInt8]
    }

    struct Target: Codable, Sendable, Hashable {
        let group: GroupID
        /// The target's actor, as its schema spells it.
        let type: String
    }

    static let countMax = 1 << 14
    /// The most external effects that run at once. Calls to one group are made one after the other, in their order.
    private static let outsideMax = 16
    private static let name = "lockstep.outbox"

    private var pending: PendingEffects<Entry>
    /// The places of the pending effects, in order: one queue for each target group, and one for external effects.
    private var queues: [GroupID?: Deque<EffectID.Place>] = [:]
    /// True if an effect may have become ready to begin.
    private(set) var hasNews = false

    init() { pending = PendingEffects() }

    var count: Int { pending.count }

    mutating func add(_ entry: Entry, at place: EffectID.Place) throws(LockstepError) {
        guard count < Self.countMax else {
            throw LockstepError(
                .outboxFull,
                """
                The group's outbox has \(count) effects, which is the limit. Its target does not keep up, or cannot be \
                reached; the log says why.
                """
            )
        }
        pending.add(entry, at: place)
        queues[entry.target?.group, default: []].append(place)
        hasNews = true
    }

    /// Removes a completed effect; returns false if it is no longer pending.
    mutating func remove(_ place: EffectID.Place) -> Bool {
        guard let entry = pending.remove(place) else { return false }
        let target = entry.target?.group
        // The effect is near the front, since effects begin in order.
        if let index = queues[target]?.firstIndex(of: place) { queues[target]?.remove(at: index) }
        if queues[target]?.isEmpty == true { queues[target] = nil }
        hasNews = true
        return true
    }

    /// Returns the entries that may begin now and have not begun.
    mutating func takeReady(unless isBegun: (EffectID.Place) -> Bool) -> [(EffectID.Place, Entry)] {
        hasNews = false
        return queues.flatMap { target, places in
            places.prefix(target == nil ? Self.outsideMax : 1).compactMap { place in
                isBegun(place) ? nil : pending[place].map { (place, $0) }
            }
        }
    }

    /// Allows every pending effect to begin again.
    mutating func beginAgain() { hasNews = true }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) { pending.hash(into: &hasher, as: Self.name) }

    func write(to writer: inout StateWriter) { pending.write(to: &writer, as: Self.name) }

    init(from reader: StateReader) throws {
        pending = try PendingEffects(from: reader, as: Self.name)
        for (place, entry) in pending.values.sorted(by: { $0.key < $1.key }) {
            queues[entry.target?.group, default: []].append(place)
        }
        hasNews = true
    }
}
