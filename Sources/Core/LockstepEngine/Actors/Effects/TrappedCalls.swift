/// The calls that have crashed the members lately. This is replicated state.
///
/// Each trap costs a restart of all members. So a caller that repeats such a call must get an error instead of a further trap.
struct TrappedCalls {
    /// The traps of one method with one key, or with equal arguments in an actor without a key.
    private struct Record: Codable, Sendable {
        var count = 0
        /// The time until which the call is refused, if it has trapped often enough.
        var expiry: Timestamp

        /// The time at which the traps are forgotten.
        var end: Timestamp { expiry + TrappedCalls.memory }
    }

    /// The time for which a call is refused at first. It doubles with each further trap, so that a timer or a retry ends the members ever more rarely.
    private static let firstPause = Duration.seconds(600)
    private static let doublingsMax = 7
    /// The time for which the traps are remembered after a pause.
    private static let memory = Duration.seconds(86_400)
    /// The number of traps after which the call is refused. After the first trap, another update may have removed the cause.
    private static let countMax = 2
    private static let name = "lockstep.trappedCalls"

    private var records: [UInt64: Record] = [:]

    init() {}

    var isEmpty: Bool { records.isEmpty }

    /// Notes a trap. `subject` is a hash of the method and of its key or its arguments.
    mutating func note(_ subject: UInt64, at now: Timestamp) {
        forget(before: now)
        let count = records[subject]?.count ?? 0
        let doublings = min(max(count + 1 - Self.countMax, 0), Self.doublingsMax)
        records[subject] = Record(count: count + 1, expiry: now + Self.firstPause * (1 << doublings))
    }

    /// Throws if calls like this one have trapped too often.
    mutating func check(_ subject: UInt64, at now: Timestamp) throws(LockstepError) {
        if records.values.allSatisfy({ $0.end <= now }) { records = [:] }
        guard let record = records[subject], record.count >= Self.countMax, now < record.expiry else { return }
        throw LockstepError(
            .replicaCrashed,
            """
            The call did not run, because calls of its method with the same key or arguments have crashed the members repeatedly. \
            Such calls are refused until \(record.expiry). The log of the members names the method and the key.
            """)
    }

    private mutating func forget(before now: Timestamp) { records = records.filter { now < $1.end } }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) { if !isEmpty { hasher.combine(records, named: Self.name) } }

    func write(to writer: inout StateWriter) { if !isEmpty { writer.write(records, named: Self.name) } }

    init(from reader: StateReader) throws { records = try reader.read(Self.name, or: [:]) }
}
