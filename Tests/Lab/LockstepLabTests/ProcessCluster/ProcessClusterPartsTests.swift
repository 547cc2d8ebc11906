import CLockstep
import Glibc
import Testing

@testable import LockstepLab
@testable import LockstepProcessCluster

@Suite("The process cluster's account of updates")
struct UpdateAccountTests {
    private func account(_ notes: (sequence: UInt64, attempt: UInt64)...) -> UpdateAccount { account(notes) }

    private func account(_ notes: [(sequence: UInt64, attempt: UInt64)]) -> UpdateAccount {
        var account = UpdateAccount()
        for note in notes { _ = account.note(note.sequence, attempt: note.attempt, of: 7) }
        return account
    }

    @Test("Updates in sequence count as neither repeated nor skipped")
    func oneAfterTheOtherIsGood() {
        let account = account((1, 1), (2, 1), (3, 1))
        #expect(account.callers[7]?.sequence == 3)
        #expect(account.repeated == 0 && account.skipped == 0)
    }

    @Test("An update that runs twice counts as repeated")
    func aSecondExecutionIsSeen() {
        #expect(account((1, 1), (1, 1)).repeated == 1)
        #expect(account((1, 1), (2, 1), (1, 1)).repeated == 1)
        let many = (1...9).map { (sequence: UInt64($0), attempt: UInt64(1)) }
        #expect(account(many + [(1, 2)]).repeated == 1)
    }

    @Test("A new attempt of a recent update does not count as repeated")
    func anotherAttemptIsNoSecondExecution() {
        let account = account((1, 1), (2, 1), (3, 1), (2, 2), (3, 2), (4, 2))
        #expect(account.repeated == 0 && account.skipped == 0)
    }

    @Test("A gap in a caller's sequence counts as skipped updates")
    func gapCountsAsSkipped() {
        let account = account((1, 1), (5, 1))
        #expect(account.skipped == 3)
        #expect(account.callers[7]?.sequence == 5)
    }

    @Test("Two callers may use one update number, and neither update counts as repeated")
    func callersDoNotDisturbEachOther() {
        var account = UpdateAccount()
        _ = account.note(1, attempt: 1, of: 1)
        _ = account.note(1, attempt: 1, of: 2)
        #expect(account.repeated == 0)
    }

    @Test("The process cluster account keeps each caller's latest results, which depend on earlier updates")
    func resultsTellTheirPlace() {
        var one = UpdateAccount()
        var other = UpdateAccount()
        let results = (1...20).map { one.note($0, attempt: 1, of: 7) }
        #expect(one.callers[7]?.lastResults.map(\.result) == results.suffix(UpdateAccount.resultsKept))
        _ = other.note(1, attempt: 1, of: 8)
        #expect(!results.contains(other.note(1, attempt: 1, of: 7)))
    }
}

@Suite("The process cluster's verdict")
struct RunVerdictTests {
    private func replica(_ sequences: [UInt64: UInt64], _ end: FinalState = FinalState()) -> RunVerdict.Replica {
        RunVerdict.Replica(name: "m", sequences: sequences, end: end)
    }

    @Test("The verdict is good when every replica has every acknowledged update")
    func completeReplicasPassTheVerdict() {
        let verdict = RunVerdict([replica([1: 5, 2: 8]), replica([1: 6, 2: 8])], acknowledged: [(1, 5), (2, 8)])
        #expect(verdict.isGood)
        #expect(verdict.sentence == "13 updates were acknowledged, and each is on every replica exactly once.")
    }

    @Test("An acknowledged update that one replica lacks counts as lost")
    func missingUpdateCountsAsLost() {
        let verdict = RunVerdict([replica([1: 5, 2: 8]), replica([1: 5])], acknowledged: [(1, 5), (2, 8)])
        #expect(verdict.lost == 8)
        #expect(!verdict.isGood)
        #expect(verdict.sentence == "13 updates were acknowledged: 8 of them are lost, and 0 ran twice.")
    }

    @Test("Skipped updates count as lost, and repeated updates as duplicated")
    func verdictCountsSkipsAndRepeats() {
        let verdict = RunVerdict(
            [replica([1: 5], FinalState(skipped: 2)), replica([1: 5], FinalState(repeated: 3))], acknowledged: [(1, 5)]
        )
        #expect(verdict.lost == 2 && verdict.duplicated == 3)
    }

    @Test("A result that differs from the replica's counts as wrong")
    func aWrongResultIsSeen() {
        let last = CallerUpdate(caller: 1, sequence: 5)
        let later = CallerUpdate(caller: 1, sequence: 6)
        let replica = RunVerdict.Replica(name: "m", sequences: [1: 6], results: [last: 70, later: 80])
        #expect(RunVerdict([replica], acknowledged: [(1, 5)], told: [last: 70]).isGood)
        let verdict = RunVerdict([replica], acknowledged: [(1, 5)], told: [last: 71])
        #expect(verdict.wrong == 1)
        #expect(verdict.sentence == "5 updates were acknowledged, and callers were told 1 wrong result.")
    }

    @Test("Replicas with different hashes fail the verdict")
    func differentReplicasAreNamed() {
        let verdict = RunVerdict(
            [replica([:], FinalState(hash: 1)), replica([:], FinalState(hash: 2))], acknowledged: [])
        #expect(!verdict.isGood)
        #expect(verdict.sentence.hasSuffix("differ: m 0000000000000001, m 0000000000000002."), "\(verdict.sentence)")
    }
}

@Suite("The process cluster's effect check")
struct EffectRecordTests {
    private let update = CallerUpdate(caller: 2, sequence: EffectRecord.updatesPerEffect)

    @Test("An effect that is due must run at least once")
    func oneThatWasNotDoneIsMissed() {
        var effects = EffectRecord()
        #expect(effects.missing(of: [(2, EffectRecord.updatesPerEffect)]).isEmpty)
        #expect(effects.missing(of: [(2, EffectRecord.updatesPerEffect + 1), (3, 1000)]) == [update])
        effects.note(update, version: 7)
        effects.note(update, version: 7)
        #expect(effects.missing(of: [(2, EffectRecord.updatesPerEffect + 1)]).isEmpty)
        #expect(effects.violation == nil)
    }

    @Test("Two different effects with the same version are a violation")
    func twoOfOneVersionAreWrong() {
        var one = EffectRecord()
        var other = EffectRecord()
        one.note(update, version: 7)
        other.note(CallerUpdate(caller: 4, sequence: update.sequence), version: 7)
        one.add(other)
        #expect(one.violation != nil)
    }
}

@Suite("ProcessCluster messages")
struct WorkerMessageTests {
    @Test(
        "A process cluster message survives a round trip through its text line",
        arguments: [
            WorkerMessage.begins(descriptor: 9), .view(ReportedView(number: 3, rank: 1, members: 4, incarnation: 7)),
            .caller(.max, sequence: 17), .result(CallerUpdate(caller: 1, sequence: 2), 3),
            .effect(CallerUpdate(caller: 1, sequence: 2), version: 3),
            .end(FinalState(hash: .max, repeated: 1, skipped: 2)),
            .call(
                1 << 32 | 7,
                CoordinationCall(part: .office, action: .release, name: 9, argument: 1, value: 2, version: .max),
                time: .max),
            .answer(5, CoordinationAnswer(output: 6, version: 8), time: 7),
        ])
    func survivesBeingWrittenAndRead(message: WorkerMessage) {
        #expect(WorkerMessage(message.line) == message)
    }

    @Test(
        "A log line or a malformed line is not parsed as a process cluster message",
        arguments: [
            "", "warning: slow", "#lockstep-worker", "#lockstep-worker view number=1", "#lockstep-worker x a=1",
        ])
    func leavesOtherLinesToTheLog(line: String) {
        #expect(WorkerMessage(line) == nil)
    }
}

@Suite("The process cluster's shared progress record")
struct ProgressSheetTests {
    @Test("A reader sees each caller's acknowledged updates and results")
    func readerSeesAcknowledgedUpdates() throws {
        let sheet = try ProgressSheet()
        var reading = try SheetReading(of: getpid(), descriptor: sheet.descriptor)
        sheet.note(1, 70, by: 0)
        sheet.note(2, 80, by: 2)
        #expect(reading.acknowledged(callers: 3) == [1, 0, 2])
        #expect(reading.lastResults(of: 0).map(\.result) == [70] && reading.lastResults(of: 1).isEmpty)
        let start = lockstep_monotonic_ns()
        while lockstep_monotonic_ns() < start + ProgressSheet.pauseMin {}
        sheet.note(2, 0, by: 0)
        #expect(reading.longestPause(endingAfter: lockstep_monotonic_ns()) == 0)
    }

    @Test("A pause between acknowledgments is reported once")
    func pausesAreToldOnce() throws {
        let sheet = try ProgressSheet()
        var reading = try SheetReading(of: getpid(), descriptor: sheet.descriptor)
        sheet.note(1, 0, by: 0)
        let start = lockstep_monotonic_ns()
        while lockstep_monotonic_ns() < start + 2 * ProgressSheet.pauseMin {}
        sheet.note(2, 0, by: 0)
        #expect(reading.longestPause(endingAfter: start) >= UInt64(2 * ProgressSheet.pauseMin))
        #expect(reading.longestPause(endingAfter: start) == 0)
    }
}
