/// The last call from each other group that has run here. This is replicated state, equal on all replicas.
///
/// The calls of one group come in the order of their places, the next one when the one before is done. So the last
/// one tells a call that comes again from a new one.
struct ForwardedCalls {
    /// The identity of a call from another group.
    struct Origin: Codable, Sendable {
        let id: EffectID
        /// The incarnation of that group's first replica when the call was left. Places are compared only under one incarnation: a
        /// group in memory counts from 1 again in each cluster, and a durable target remembers the earlier ones.
        var incarnation: UInt64 = 0
    }

    /// The outcome of a call from another group.
    struct Outcome: Codable, Sendable {
        let incarnation: UInt64
        let place: EffectID.Place
        /// The reason why the call failed. The text of an error may differ from replica to replica.
        let failure: String?

        /// Returns true if the places of the two calls can be compared. Two histories of a group may share an incarnation.
        fileprivate func isComparable(with call: Origin) -> Bool {
            incarnation == call.incarnation && place.history == call.id.place.history
        }
    }

    private static let name = "lockstep.forwarded"

    private static let incarnationsMax = 64

    /// For each group, the last call under each of its latest incarnations, oldest first.
    private var last: [String: [Outcome]]

    init() { last = [:] }

    /// Returns a call's outcome, or nil if it has not run. If a later call has run, returns that one's outcome: the
    /// source group then knows about this call and no longer waits for it.
    func outcome(of call: Origin) -> Outcome? {
        last[call.id.group.name]?.last { $0.isComparable(with: call) && $0.place >= call.id.place }
    }

    mutating func note(_ call: Origin, failure: String?) {
        let earlier = last[call.id.group.name, default: []].filter { !$0.isComparable(with: call) }
        last[call.id.group.name] =
            earlier.suffix(Self.incarnationsMax - 1) + [
                Outcome(incarnation: call.incarnation, place: call.id.place, failure: failure)
            ]
    }

    /// Passes over an attempt at a call, because a canary was lost at it. Returns the call's failure; nil if it has run before.
    mutating func skip(_ call: Origin, because reason: String) -> String? {
        if let known = outcome(of: call) { return known.failure }
        note(call, failure: reason)
        return reason
    }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) {
        if !last.isEmpty { hasher.combine(last.mapValues { $0.map(\.place) }, named: Self.name) }
    }

    func write(to writer: inout StateWriter) { writer.write(last, named: Self.name) }

    init(from reader: StateReader) throws { last = try reader.read(Self.name, or: [:]) }
}
