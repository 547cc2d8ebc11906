/// The calls that have crashed the members lately. This is replicated state.
///
/// Each trap costs a restart of all members. So a caller that repeats such a call must get an error instead of a further trap, and
/// the timers of a thousand keys must not trap one after the other.
struct TrappedCalls {
    /// The hashes by which a call is counted.
    struct Subject {
        let method: UInt64
        /// A hash of the method and its key, or of its arguments in an actor without a key.
        let call: UInt64
        /// False for the call of a task. Other calls are state of the cluster, and come again after each restart.
        let isDeferred: Bool
    }

    private struct Record: Codable, Sendable {
        var count = 0
        /// The time until which the calls are refused, if they have trapped often enough.
        var expiry: Timestamp

        /// The time at which the traps are forgotten.
        var end: Timestamp { expiry + TrappedCalls.memory }
    }

    /// The time for which a call is refused at first. It doubles with each further trap, so that a timer or a retry ends the members ever more rarely.
    private static let firstPause = Duration.seconds(600)
    private static let doublingsMax = 7
    /// The time for which the traps are remembered after a pause.
    private static let memory = Duration.seconds(86_400)
    /// The number of traps after which a call is refused. After the first trap, another update may have removed the cause.
    private static let trapsOfCallMax = 2
    /// The number of different deferred calls of a method that trap before all its deferred calls are refused.
    private static let callsOfMethodMax = 3
    private static let name = "lockstep.trappedCalls"

    /// The records of calls and of methods, by their hashes.
    private var records: [UInt64: Record] = [:]

    init() {}

    var isEmpty: Bool { records.isEmpty }

    mutating func noteTrap(of subject: Subject, at now: Timestamp) {
        records = records.filter { now < $1.end }
        if subject.isDeferred, records[subject.call] == nil {
            count(subject.method, upTo: Self.callsOfMethodMax, at: now)
        }
        count(subject.call, upTo: Self.trapsOfCallMax, at: now)
    }

    private mutating func count(_ hash: UInt64, upTo limit: Int, at now: Timestamp) {
        let count = records[hash, default: Record(expiry: now)].count + 1
        let pause = count < limit ? .zero : Self.firstPause * (1 << min(count - limit, Self.doublingsMax))
        records[hash] = Record(count: count, expiry: now + pause)
    }

    /// Returns the time until which a call is refused; nil if it may run.
    mutating func endOfRefusal(of subject: Subject, at now: Timestamp) -> Timestamp? {
        if records.values.allSatisfy({ $0.end <= now }) { records = [:] }
        let hashes = subject.isDeferred ? [subject.call, subject.method] : [subject.call]
        return hashes.compactMap { records[$0]?.expiry }.filter { now < $0 }.max()
    }

    /// Returns the error of a call that is refused for some further time.
    static func refusal(for rest: Duration) -> LockstepError {
        LockstepError(
            .replicaCrashed,
            """
            The call did not run, because such calls of its method have crashed the members repeatedly. They are refused for another \
            \(rest.components.seconds + 1) seconds. The log of the members names the method and the key.
            """)
    }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) { if !isEmpty { hasher.combine(records, named: Self.name) } }

    func write(to writer: inout StateWriter) { if !isEmpty { writer.write(records, named: Self.name) } }

    init(from reader: StateReader) throws { records = try reader.read(Self.name, or: [:]) }
}
