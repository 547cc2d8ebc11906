/// The calls that have left the outbox and wait in a shard of their receiver. This is replicated state.
///
/// A receiver that has lost its state never reports their outcomes. A timeout could not tell that from a receiver that is only
/// suspended, and will still run the calls. So the sender asks the receiver.
struct PostponedCalls {
    /// A receiver, and the ticket that it has given. The ticket changes whenever the receiver may have lost calls.
    @Wire
    struct Receipt: Codable, Sendable, Hashable {
        let target: GroupID
        let ticket: Int64
    }

    @Wire
    struct Call: Codable, Sendable {
        let receipt: Receipt
        /// The sender's history at the postponement. A restored sender may have had the outcome in a part that the restore has dropped.
        let history: HistoryID?
    }

    /// The time between two inquiries.
    static let inquiryInterval = Duration.seconds(10)
    /// The place of the timer for the inquiries. No update has the version 0.
    static let timerPlace = EffectID.Place(version: 0, index: 0)
    private static let callsName = "lockstep.postponedCalls"
    private static let earlyName = "lockstep.earlyOutcomes"

    var calls = PendingEffects<Call>()
    /// The calls whose outcomes have come before the report of their postponement.
    var early = PendingEffects<Bool>()

    init() {}

    /// The receipts of all calls, each once and in the same order on every replica.
    var receipts: [Receipt] {
        Set(calls.values.values.map(\.receipt)).sorted { ($0.target.name, $0.ticket) < ($1.target.name, $1.ticket) }
    }

    /// Removes the calls that are lost, and returns their places in order.
    mutating func removeAll(where isLost: (Call) -> Bool) -> [EffectID.Place] {
        let places = calls.values.filter { isLost($1) }.keys.sorted()
        for place in places { _ = calls.remove(place) }
        return places
    }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) {
        calls.hash(into: &hasher, as: Self.callsName)
        early.hash(into: &hasher, as: Self.earlyName)
    }

    func write(to writer: inout StateWriter) {
        if calls.count > 0 { calls.write(to: &writer, as: Self.callsName) }
        if early.count > 0 { early.write(to: &writer, as: Self.earlyName) }
    }

    init(from reader: StateReader) throws {
        calls = try PendingEffects(from: reader, as: Self.callsName)
        early = try PendingEffects(from: reader, as: Self.earlyName)
    }
}
