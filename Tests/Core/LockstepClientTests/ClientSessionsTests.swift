import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine

@Suite("Client session state")
struct ClientSessionsTests {
    private let key = SessionKey(opened: 3, nonce: 7)
    private let start: Int64 = 1_000
    private let timeout: Int64 = 1_000_000_000

    private func opened(_ keys: SessionKey...) -> ClientSessions {
        var sessions = ClientSessions()
        for key in keys { #expect(sessions.open(key, timeout: timeout, at: start) == true) }
        return sessions
    }

    private func call(_ sequence: UInt64, settled: UInt64 = 0, after previous: UInt64? = nil) -> ClientCallID {
        ClientCallID(session: key, sequence: sequence, settled: settled, after: previous)
    }

    private func hash(_ sessions: ClientSessions) -> UInt64 {
        var hasher = StateHasher()
        sessions.hash(into: &hasher)
        return hasher.finalize()
    }

    private func restored(_ sessions: ClientSessions) throws -> ClientSessions {
        var writer = StateWriter()
        sessions.write(to: &writer)
        return try ClientSessions(from: StateReader(writer.finish().encoded()))
    }

    @Test("A replica that proposes nothing keeps no alarm for each ended session", arguments: [true, false])
    func endedSessionsLeaveNoAlarms(areClosed: Bool) {
        var sessions = opened(key)
        for nonce in 100..<1100 as Range<UInt64> {
            let other = SessionKey(opened: nonce, nonce: nonce)
            _ = sessions.open(other, timeout: timeout, at: start)
            _ = areClosed ? sessions.close(other) : sessions.expire(other, heard: 0)
        }
        #expect(sessions.count == 1 && (1..<100).contains(sessions.alarmCount))
    }

    @Test("A session of a former history runs nothing, and its end is reported once, also by a later replica")
    func formerSessionsEnd() throws {
        var sessions = opened(key)
        sessions.endAll()
        sessions = try restored(sessions)
        #expect(sessions.admit(call(0), at: start) == .noSession)
        var proposed: [SessionKey] = []
        sessions.proposeDue(at: start) { key, _ in
            proposed.append(key)
            return true
        }
        #expect(proposed == [key])
        let ends = [sessions.expire(key, heard: 0), sessions.expire(key, heard: 0)]
        #expect(ends == [true, false] && sessions.count == 0)
    }

    @Test("A repeated update gets its stored result")
    func repeatedUpdateGetsItsStoredResult() {
        var sessions = opened(key)
        #expect(sessions.admit(call(0), at: start) == .runs)
        sessions.note(.result([1]), of: call(0))
        #expect(sessions.admit(call(0), at: start) == .known(.result([1])))
        #expect(sessions.admit(call(1, settled: 1), at: start) == .runs)
        #expect(sessions.admit(call(0), at: start) == .settled)
    }

    @Test("A reported outcome stays true for any order of attempts and lookups")
    func anOutcomeNeverChangesHoweverAttemptsAndQuestionsArrive() throws {
        for seed in 0..<1000 as Range<UInt64> {
            var random = SeededRandom(seed: seed)
            var sessions = opened(key)
            var ran = Set<UInt64>()
            var told = [(sequence: UInt64, outcome: CallID.Outcome)]()
            for step in 0..<30 {
                if step == 15 { sessions = try restored(sessions) }
                let sequence = UInt64(random.pick(0...step / 2 + 3))
                let attempt = call(sequence, settled: UInt64(random.pick(0...Int(sequence))))
                if random.oneIn(3) {
                    told.append((sequence, sessions.withdraw(sequence, of: key)))
                } else if random.oneIn(8) {
                    _ = sessions.skip(attempt, with: .notKept, at: start)
                } else if sessions.admit(attempt, at: start) == .runs {
                    sessions.note(.result([]), of: attempt)
                    ran.insert(sequence)
                }
            }
            #expect(
                told.allSatisfy { $0.outcome == (ran.contains($0.sequence) ? .executed : .notExecuted) }, "seed \(seed)"
            )
        }
    }

    @Test("The oldest outcomes become unknown beyond the session's limit")
    func theOldestOutcomesAreUnknownBeyondTheLimit() {
        var sessions = opened(key)
        for sequence in stride(from: 1, through: 2 * UInt64(OmittedUpdates.rangesMax) + 1, by: 2) {
            _ = sessions.admit(call(sequence, settled: sequence), at: start)
            sessions.note(.result([]), of: call(sequence))
        }
        #expect((0...2).map { sessions.withdraw($0, of: key) } == [.unknown, .executed, .notExecuted])
    }

    @Test("An update keeps its result if the canary is lost during its retry")
    func anUpdateThatHasRunKeepsItsResultIfACanaryIsLostAtItsRepetition() {
        var sessions = opened(key)
        sessions.note(.result([1]), of: call(0))
        #expect(sessions.skip(call(0), with: .notKept, at: start) == .result([1]))
    }

    @Test("An update runs only after its predecessor has run or been given up")
    func anUpdateRunsAfterTheOneThatItNames() {
        var sessions = opened(key)
        #expect(sessions.admit(call(1, after: 0), at: start) == .tooEarly)
        #expect(sessions.admit(call(0), at: start) == .runs)
        sessions.note(.result([]), of: call(0))
        #expect(sessions.admit(call(1, after: 0), at: start) == .runs)
        // Its client waits for the one before no more.
        #expect(sessions.admit(call(3, after: 2), at: start) == .tooEarly)
        #expect(sessions.admit(call(4, settled: 3), at: start) == .runs)
        #expect(sessions.admit(call(3, after: 2), at: start) == .runs)
    }

    @Test("An update that its client has given up never runs after a later one, also while an earlier one is awaited")
    func overtakenUpdateNeverRuns() {
        var sessions = opened(key)
        for call in [call(0), call(1, after: 0), call(3, after: 0)] {
            #expect(sessions.admit(call, at: start) == .runs)
            sessions.note(.result([]), of: call)
        }
        #expect(sessions.admit(call(2, after: 1), at: start) == .settled)
        #expect([1, 2].map { sessions.withdraw($0, of: key) } == [.executed, .notExecuted])
    }

    @Test("No update runs without a session")
    func nothingRunsWithoutASession() {
        var sessions = ClientSessions()
        #expect(sessions.admit(call(0), at: start) == .noSession)
        sessions = opened(key)
        #expect(sessions.close(key) == true)
        #expect(sessions.admit(call(0), at: start) == .noSession)
        #expect(sessions.close(key) == false)
        #expect(sessions.note(alive: key, at: start) == false)
    }

    /// Returns the proposals that are due at `time`.
    private func proposed(_ sessions: inout ClientSessions, at time: Int64) -> [SessionKey: UInt64] {
        var all: [SessionKey: UInt64] = [:]
        sessions.proposeDue(at: time) { key, heard in
            all[key] = heard
            return true
        }
        return all
    }

    @Test("A session expires when its client is silent")
    func aSessionEndsWhenNothingIsHeard() throws {
        var sessions = opened(key)
        let due = sessions.nextDue()
        let first = try #require(due)
        #expect(first < start + timeout && proposed(&sessions, at: first).isEmpty)
        #expect(sessions.nextDue() == start + timeout)
        #expect(proposed(&sessions, at: start + timeout) == [key: 0])
        #expect(sessions.nextDue() == nil)
        #expect(sessions.expire(key, heard: 0) == true)
        #expect(sessions.admit(call(0), at: start) == .noSession)
    }

    @Test("A session survives if its client is heard after the expiry was proposed")
    func aSessionGoesOnIfItsClientWasHeardSinceItsEndWasProposed() {
        var sessions = opened(key)
        for time in [start + timeout, start + timeout + timeout / 8] { _ = proposed(&sessions, at: time) }
        #expect(sessions.admit(call(0), at: start + timeout) == .runs)
        #expect(sessions.expire(key, heard: 0) == false)
        #expect(sessions.nextDue() == start + 2 * timeout - timeout / 8)
    }

    /// Messages that clients sent during the pause are read soon after it.
    @Test("A paused member reads waiting messages before it expires a session", arguments: [0, 1, 3, 100])
    func pausedMemberReadsBeforeExpiringASession(times: Int64) throws {
        var sessions = opened(key)
        // It was found silent once before, or was not.
        if times % 2 == 1 { #expect(proposed(&sessions, at: start + timeout - timeout / 8).isEmpty) }
        let end = start + timeout + times * timeout + timeout / 4
        #expect(proposed(&sessions, at: end).isEmpty)
        #expect(sessions.note(alive: key, at: end) == true)
        #expect(proposed(&sessions, at: end + timeout / 8).isEmpty)
        #expect(sessions.nextDue() == end + timeout - timeout / 8)
    }

    @Test("A session's expiry is proposed once, and again after a takeover")
    func eachEndIsProposedOnceUntilItIsTakenOver() {
        let other = SessionKey(opened: 4, nonce: 7)
        var sessions = opened(key, other)
        #expect(proposed(&sessions, at: start + timeout).isEmpty)
        let due = start + timeout + timeout / 8
        #expect(proposed(&sessions, at: due) == [key: 0, other: 0])
        #expect(proposed(&sessions, at: due).isEmpty)
        sessions.proposeAgain()
        #expect(proposed(&sessions, at: due).isEmpty)
        sessions.proposeDue(at: due + timeout / 8) { _, _ in false }
        #expect(proposed(&sessions, at: due + timeout / 8) == [key: 0, other: 0])
    }

    @Test("Sessions and their stored results are bounded")
    func keepsNoMoreThanItMay() {
        var sessions = opened(key)
        let resultBytes = ClientSessions.keptBytesMax / 4
        for sequence in 0..<ClientSessions.windowMax {
            #expect(sessions.admit(call(sequence), at: start) == .runs)
            sessions.note(.result(Array(repeating: 0, count: resultBytes)), of: call(sequence))
        }
        #expect(sessions.admit(call(ClientSessions.windowMax), at: start) == .tooEarly)
        // A call whose result was not kept has still run.
        let kept = (0..<ClientSessions.windowMax).filter { sequence in
            guard case .known(let outcome) = sessions.admit(call(sequence), at: start) else { return false }
            return outcome != .notKept
        }
        #expect(kept == Array(0..<4))
        var many = ClientSessions()
        for number in 0..<ClientSessions.countMax {
            #expect(many.open(SessionKey(opened: UInt64(number), nonce: 1), timeout: timeout, at: start) == true)
        }
        #expect(many.open(key, timeout: timeout, at: start) == false)
        // Nothing is left behind by sessions that are kept alive again and again.
        for _ in 0..<1000 { _ = sessions.expire(key, heard: 0) }
        #expect(sessions.nextDue() != nil)
    }

    @Test("Sessions are unchanged by a snapshot and restore")
    func isEqualAfterARestore() throws {
        var before = opened(key, SessionKey(opened: 9, nonce: 1))
        for sequence in 0..<10 as Range<UInt64> {
            #expect(before.admit(call(sequence, settled: sequence / 2), at: start) == .runs)
            before.note(.failed(code: "methodThrew", message: "\(sequence)"), of: call(sequence))
        }
        var after = try restored(before)
        #expect(hash(before) == hash(after))
        #expect(after.admit(call(8), at: start) == .known(.failed(code: "methodThrew", message: "8")))
        #expect(hash(try restored(ClientSessions())) == hash(ClientSessions()))
        after.note(.result([]), of: call(10))
        #expect(hash(before) != hash(after))
    }

    /// A client that tries its updates again and again through several members, whose messages come in an order of their own
    /// each, on replicas that are restored now and then.
    @Test("Every update runs once despite retries through several members", arguments: 0..<200)
    func everyUpdateRunsOnce(seed: Int) throws {
        var random = SeededRandom(seed: UInt64(seed))
        var replicas = [opened(key), opened(key)]
        var runs: [UInt64: Int] = [:]
        var members = [[ClientCallID]](repeating: [], count: 3)
        var next = 0 as UInt64
        var awaited = [] as [UInt64]
        var settled = 0 as UInt64
        var answers: [UInt64: EncodedOutcome] = [:]
        for step in 0..<2000 {
            switch random.pick(0...9) {
            case 0...2 where next - (awaited.first ?? next) < ClientSessions.windowMax:
                awaited.append(next)
                members[random.pick(0...2)].append(call(next, settled: settled))
                next += 1
            case 3 where !awaited.isEmpty:
                // Its member seems to be gone, and may not be.
                members[random.pick(0...2)].append(
                    call(awaited[random.pick(0...(awaited.count - 1))], settled: settled))
            case 4:
                replicas[1] = try restored(replicas[1])
            default:
                let member = random.pick(0...2)
                guard !members[member].isEmpty else { continue }
                let call = members[member].removeFirst()
                let admissions = replicas.indices.map { replicas[$0].admit(call, at: Int64(step)) }
                #expect(admissions[0] == admissions[1])
                switch admissions[0] {
                case .runs:
                    runs[call.sequence, default: 0] += 1
                    let outcome = EncodedOutcome.result([UInt8(truncatingIfNeeded: step)])
                    for place in replicas.indices { replicas[place].note(outcome, of: call) }
                    answers[call.sequence] = outcome
                case .known(let outcome): #expect(outcome == answers[call.sequence])
                case .settled: #expect(call.sequence < settled)
                case .tooEarly, .noSession: Issue.record("it was \(admissions[0])")
                }
                awaited.removeAll { $0 == call.sequence }
                settled = awaited.first ?? next
            }
        }
        #expect(hash(replicas[0]) == hash(replicas[1]))
        for sequence in 0..<settled { #expect(runs[sequence] == 1) }
        #expect(runs.values.allSatisfy { $0 == 1 } && runs.count > 100)
    }
}
