import LockstepLog
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("A skipped update runs on all replicas or on none", .timeLimit(.minutes(2)))
struct SkipTests {
    /// Crashes three members, of which only "c" has a snapshot of the three updates, and lets "a" skip the second.
    private func withSkip(_ body: (DurableCluster) async throws -> Void) async throws {
        try await DurableCluster.with { cluster in
            let diaries = try await cluster.startDiary(on: "abc")
            try await diaries[0].add(1..<4)
            try await diaries[2].group.takeSnapshot()
            await cluster.crash()
            try skip(2, in: cluster.directory(of: "a"))
            try await body(cluster)
        }
    }

    private func skip(_ version: UInt64, in directory: String) throws {
        try Poison.skip(version: version, of: "diary", on: LocalDisk(directory))
    }

    @Test("Skipping a version that is in a snapshot or missing from the log is refused")
    func refused() async throws {
        try await withSkip { cluster in
            let before = try cluster.files(of: "c")
            for version: UInt64 in [3, 4] {
                #expect(await code { try skip(version, in: cluster.directory(of: "c")) } == .invalidConfiguration)
            }
            #expect(try cluster.files(of: "c") == before)
        }
    }

    @Test("A skip is dropped if the snapshot of another member has the update")
    func dropped() async throws {
        try await withSkip { cluster in
            for diary in try await cluster.startDiary(on: "abc") { #expect(try await diary.all() == [1, 2, 3]) }
            try await cluster.lines.wait(for: "a skip is dropped")
        }
    }

    @Test("A late member whose snapshot has a skipped update gets the state of the others")
    func repaired() async throws {
        try await withSkip { cluster in
            for diary in try await cluster.startDiary(on: "ab") { #expect(try await diary.all() == [1, 3]) }
            #expect(try await cluster.startDiary(on: "c")[0].all() == [1, 3])
        }
    }

    private func offer(_ obstacle: LoadObstacle?, _ skips: LogSkips = LogSkips()) -> LogOffer {
        var end = LogPosition()
        end.term = 1
        end.index = 1000
        return LogOffer(vote: Vote(), end: end, isDamaged: false, acceptsLoss: false, skips: skips, obstacle: obstacle)
    }

    @Test("A call is skipped only when it has crashed every member with the longest log")
    func needsAllCrashes() {
        let early = LogEntryID(term: 1, index: 5, call: 1)
        let late = LogEntryID(term: 1, index: 5, call: 3)
        let untried = LogChoice(among: [1: offer(.crash(early)), 2: offer(nil)])
        #expect(untried.skipped.isEmpty && Array(untried.loadable.keys) == [2])
        let crashed = LogChoice(among: [1: offer(.crash(early)), 2: offer(.crash(late))])
        #expect(crashed.skipped == [late] && Array(crashed.loadable.keys) == [2])
        var pending = [1: offer(nil), 2: offer(nil), 3: offer(nil)] as [UInt64: LogOffer]
        for (directory, level) in [1: 2, 2: 1, 3: 1] as [UInt64: Int] {
            pending[directory]?.level = level
            pending[directory]?.isPending = true
        }
        #expect(LogChoice.sources(among: [1, 2, 3], of: pending) == [2])
        pending[3]?.isPending = false
        #expect(LogChoice.sources(among: [1, 2, 3], of: pending) == [3])
        #expect(LogChoice(among: [1: offer(.otherRelease)]).problem?.contains("Start that release") == true)
    }

    @Test("At the limit, a skip replaces the oldest skip, and snapshots from before still agree")
    func replacesOldest() {
        let full = Set((1...LogSkips.countMax).map { LogEntryID(term: 1, index: UInt64($0), call: 1) })
        let skips = LogSkips(full, term: 1, snapshot: 500)
        let crash = LogEntryID(term: 1, index: 600, call: 1)
        let choice = LogChoice(among: [1: offer(.crash(crash), skips)])
        #expect(choice.skipped.count == full.count && choice.skipped.contains(crash) && choice.problem == nil)
    }

    @Test("A request to skip an update lapses when the group recovers without the directory that has it")
    func lapses() {
        func offer(endingIn term: UInt64, _ skips: LogSkips = LogSkips()) -> LogOffer {
            var end = LogPosition()
            end.term = term
            end.index = 10
            return LogOffer(vote: Vote(), end: end, isDamaged: false, acceptsLoss: false, skips: skips)
        }
        let asking = offer(endingIn: 1, LogSkips([LogEntryID(term: 1, index: 5)], term: 2))
        #expect(LogChoice(among: [1: asking, 2: offer(endingIn: 2)]).skipped == asking.skips.entries)
        #expect(LogChoice(among: [1: asking, 2: offer(endingIn: 3)]).skipped.isEmpty)
    }
}
