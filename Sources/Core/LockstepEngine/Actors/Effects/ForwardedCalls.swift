/// The last calls from each other group that have run here. This is replicated state, equal on all replicas.
///
/// A message has the first calls in its source's outbox, in the order of their places. So the last place that has run tells a call
/// that comes again from a new one, and the outcomes before the first call of a message are no longer needed.
struct ForwardedCalls {
    /// The identities of the calls in one message.
    @Wire
    struct Origin: Codable, Sendable {
        /// The first call.
        let id: EffectID
        /// The incarnation of that group's first replica when the calls were left. Places are compared only under one incarnation: a
        /// group in memory counts from 1 again in each cluster, and a durable target remembers the earlier ones.
        var incarnation: UInt64 = 0
        /// For each further call, the distance of its version from that of the first call, and its index.
        var later: [UInt64]?
        /// True if the source is ``ResultAware``.
        var wantsResults: Bool?

        var places: [EffectID.Place] {
            let first = id.place
            let later = later ?? []
            return [first]
                + stride(from: 1, to: later.count, by: 2).map {
                    .init(
                        version: first.version &+ later[$0 - 1], index: Int(clamping: later[$0]), history: first.history
                    )
                }
        }
    }

    /// The calls of one group that have run.
    struct Record: Codable, Sendable {
        let incarnation: UInt64
        /// The last call.
        var place: EffectID.Place
        /// The outcomes that the source may not have recorded. The text of an error may differ from replica to replica.
        var outcomes: [PlacedOutcome]

        /// Returns true if the places of the calls can be compared. Two histories of a group may share an incarnation.
        fileprivate func isComparable(with call: Origin) -> Bool {
            incarnation == call.incarnation && place.history == call.id.place.history
        }
    }

    private static let name = "lockstep.forwarded"

    private static let incarnationsMax = 64

    /// For each group, the last call under each of its latest incarnations, oldest first.
    private var last: [String: [Record]]

    init() { last = [:] }

    /// Returns the last call of a message's source that has run; nil if there is none.
    func lastPlace(of origin: Origin) -> EffectID.Place? {
        last[origin.id.group.name]?.last { $0.isComparable(with: origin) }?.place
    }

    /// Records that the calls of a message have run up to `end`, and returns the outcomes of all of them.
    ///
    /// - Parameter outcomes: The outcomes of the calls that had not run before.
    mutating func note(_ origin: Origin, upTo end: EffectID.Place, _ outcomes: [PlacedOutcome]) -> [PlacedOutcome] {
        var records = last.removeValue(forKey: origin.id.group.name) ?? []
        let former = records.lastIndex { $0.isComparable(with: origin) }.map { records.remove(at: $0) }
        let kept = (former?.outcomes ?? []).filter { $0.place >= origin.id.place } + outcomes
        if records.count >= Self.incarnationsMax { records.removeFirst() }
        records.append(Record(incarnation: origin.incarnation, place: max(former?.place ?? end, end), outcomes: kept))
        last[origin.id.group.name] = records
        return kept.filter { $0.place <= end }
    }

    /// Passes over a message, because a canary was lost at it or an operator has skipped it. Returns the outcomes of its calls: those
    /// that have not run before fail.
    mutating func skip(_ origin: Origin, because reason: String) -> [PlacedOutcome] {
        let places = origin.places
        let last = lastPlace(of: origin)
        let new = places.filter { place in last.map { place > $0 } ?? true }
        return note(
            origin, upTo: places[places.count - 1], new.map { .init(place: $0, outcome: .init(reason: reason)) })
    }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) {
        if !last.isEmpty { hasher.combine(last.mapValues { $0.map(\.place) }, named: Self.name) }
    }

    func write(to writer: inout StateWriter) { writer.write(last, named: Self.name) }

    init(from reader: StateReader) throws { last = try reader.read(Self.name, or: [:]) }
}
