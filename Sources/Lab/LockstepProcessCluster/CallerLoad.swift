import Glibc
import Lockstep
import Synchronization

/// The callers of one member or client.
final class CallerLoad: Sendable {
    let sheet: ProgressSheet
    private let ledger: UpdateLedger.Handle
    private let callers: Int
    private let isMixed: Bool
    /// True if every error ends the process, except `notMember` once the process leaves.
    private let isStrict: Bool
    private let isLeaving = Atomic<Bool>(false)
    private let isOver = Atomic<Bool>(false)

    /// The number of updates per query, for a caller that makes queries.
    private static let updatesPerQuery: UInt64 = 16
    /// The time between two attempts while the member is out of its view, or has no majority.
    private static let retryPause = Duration.milliseconds(10)

    /// - Parameter isMixed: True if every second caller has several updates in flight, and the others also make
    ///   queries. Otherwise each caller awaits one update before it makes the next.
    init(_ ledger: UpdateLedger.Handle, callers: Int, isMixed: Bool, isStrict: Bool) throws {
        self.ledger = ledger
        self.callers = callers
        self.isMixed = isMixed
        self.isStrict = isStrict
        sheet = try ProgressSheet()
    }

    /// The number of a caller, in the whole process cluster.
    static func id(of caller: Int, in process: pid_t) -> UInt64 { UInt64(process) << 8 | UInt64(caller) }

    /// True if a caller makes queries and asks for effects, in a process cluster that mixes calls. The others have several updates on their way.
    static func makesQueries(_ caller: UInt64) -> Bool { caller % 2 == 0 }

    /// Calls until ``stop()``, or until this member is out for good.
    ///
    /// - Parameter attaching: True if one more caller makes updates that travel in parts.
    func run(attaching: Bool = false) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            if attaching { group.addTask { try await self.attach() } }
            for caller in 0..<callers {
                let callsAtOnce = isMixed && !Self.makesQueries(UInt64(caller)) ? UpdateAccount.callsAtOnce : 1
                group.addTask { try await self.call(as: caller, atOnce: callsAtOnce) }
            }
            try await group.waitForAll()
        }
    }

    /// Stops the callers once their current calls finish.
    func stop() { isOver.store(true, ordering: .relaxed) }

    /// Lets calls be refused from now on, because this member leaves.
    func noteLeaving() { isLeaving.store(true, ordering: .releasing) }

    private func tolerates(_ error: LockstepError) -> Bool {
        !isStrict || error.code == .notMember && isLeaving.load(ordering: .acquiring)
    }

    /// Returns true if this member has left, or is excluded and does not join again.
    private static func isEnd(_ error: LockstepError) -> Bool {
        error.code == .notMember || error.code == .excluded && !error.isTransient
    }

    private func call(as caller: Int, atOnce callsAtOnce: Int) async throws {
        let id = Self.id(of: caller, in: getpid())
        /// The last update whose result is known.
        var known: UInt64 = 0
        var attempt: UInt64 = 1
        /// The value of `known` when an outcome was last unknown.
        var doubted: UInt64?
        while !isOver.load(ordering: .relaxed) {
            do {
                if callsAtOnce == 1 {
                    let result = try await ledger.note(known + 1, attempt: attempt, of: id)
                    known += 1
                    sheet.note(known, result, by: caller)
                    // Before the query, which may throw.
                    if isMixed && known % EffectRecord.updatesPerEffect == 0 { try await askForEffect(known, of: id) }
                    if isMixed && known % Self.updatesPerQuery == 0 {
                        let answer = try await ledger.lastResult(of: id)
                        if answer != result { sheet.noteWrongAnswer() }
                    }
                } else {
                    try await callMany(callsAtOnce, as: caller, id, behind: &known, attempt)
                }
            } catch let error as LockstepError where tolerates(error) {
                if Self.isEnd(error) { return }
                switch error.code {
                case .outcomeUnknown:
                    attempt = attempt + 1
                    doubted = known
                // The update has not run, so the ledger must not have it, unless it ran in an earlier attempt.
                case .replicaCrashed: if doubted == known { attempt += 1 }
                // A client's member was killed during a query, which has changed nothing.
                case .noAnswer: break
                // The update has not run. The member joins again, or the voters found a new cluster.
                case .excluded, .notExecuted: try await Task.sleep(for: Self.retryPause)
                default: throw error
                }
            }
        }
    }

    private func attach() async throws {
        while !isOver.load(ordering: .relaxed) {
            do {
                try await ledger.attach(UpdateLedger.attachment(of: .random(in: 270_000...900_000)))
            } catch let error as LockstepError where tolerates(error) {
                if Self.isEnd(error) { return }
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    /// Retries until the effect is certain to be performed. After a retry it may be performed more than once.
    private func askForEffect(_ sequence: UInt64, of caller: UInt64) async throws {
        while true {
            do {
                return try await ledger.askForEffect(sequence, of: caller)
            } catch let error as LockstepError
                where !isStrict && !Self.isEnd(error) && (error.isUnavailable || error.code == .replicaCrashed)
            {
                try await Task.sleep(for: Self.retryPause)
            }
        }
    }

    /// Keeps calls in flight until ``stop()``. If it throws, no call is in flight any more, and the error is
    /// `outcomeUnknown` if a call after `known` may have run.
    private func callMany(
        _ callsAtOnce: Int, as caller: Int, _ id: UInt64, behind known: inout UInt64, _ attempt: UInt64
    ) async throws {
        var calls: [Call<UInt64>] = []
        do {
            repeat {
                while calls.count < callsAtOnce && !isOver.load(ordering: .relaxed) {
                    calls.append(
                        try await ledger.pipeline.note(known + UInt64(calls.count) + 1, attempt: attempt, of: id))
                }
                guard !calls.isEmpty else { return }
                let result = try await calls.removeFirst().value
                known += 1
                sheet.note(known, result, by: caller)
            } while true
        } catch {
            var mayHaveRun = false
            for call in calls {
                do {
                    _ = try await call.value
                    mayHaveRun = true
                } catch {
                    if isStrict { throw error }
                    if (error as? LockstepError)?.code == .outcomeUnknown { mayHaveRun = true }
                }
            }
            guard !isStrict, mayHaveRun, (error as? LockstepError)?.isUnavailable == true else { throw error }
            throw LockstepError(.outcomeUnknown, "Other calls of the pipeline may have run: \(error)")
        }
    }
}
