import Lockstep
import LockstepLog
import LockstepTesting
import Testing

@testable import LockstepBackup

/// Groups on members of their own, whose clocks differ, and whose updates cause updates in other groups.
private struct World {
    struct Entry {
        let time: Int64
        let cause: (group: Int, index: Int)?
    }

    static let groups = 0..<4

    var random: SeededRandom
    var logs: [[Entry]] = groups.map { _ in [] }
    var committed = groups.map { _ in 0 }
    private var offsets: [Int64] = []
    private var clock: Int64 = 1000

    init(seed: UInt64) {
        random = SeededRandom(seed: seed)
        offsets = Self.groups.map { _ in Int64(random.pick(0...200)) }
    }

    mutating func step() {
        clock += 1
        let group = random.pick(Array(Self.groups))
        guard random.oneIn(3) else { return committed[group] = logs[group].count }
        let other = random.pick(Array(Self.groups))
        let cause = committed[other] > 0 && random.oneIn(2) ? (group: other, index: committed[other] - 1) : nil
        let time = max(clock + offsets[group], logs[group].last?.time ?? 0, cause.map { logs[$0][$1].time } ?? 0)
        logs[group].append(Entry(time: time, cause: cause))
    }

    /// Surveys one member after the other, while the groups go on.
    mutating func survey() -> [String: BackupSurvey] {
        var surveys: [String: BackupSurvey] = [:]
        for group in random.shuffled(Array(Self.groups)) {
            for _ in 0..<random.pick(0...8) { step() }
            var end = LogPosition()
            end.index = UInt64(logs[group].count)
            end.time = logs[group].last?.time ?? 0
            var survey = BackupSurvey(time: clock + offsets[group])
            survey.active = Set(Self.groups.map(String.init))
            survey.held["\(group)"] = BackupSurvey.Log(
                origin: 1, committed: UInt64(committed[group]),
                committedTime: logs[group].prefix(committed[group]).last?.time ?? 0, end: end)
            surveys["\(group)"] = survey
        }
        return surveys
    }
}

struct CutSearchTests {
    @Test("A backup has every update that was answered before it began, and the causes of all its updates")
    func cutsAreConsistent() throws {
        for seed in UInt64(0)..<1000 {
            var world = World(seed: seed)
            for _ in 0..<20 { world.step() }
            let answered = world.committed
            var search = CutSearch()
            var found: CutSearch.Cut?
            for _ in 0..<1000 where found == nil {
                if case .found(let cut) = search.add(world.survey()) { found = cut }
            }
            let cut = try #require(found, "seed \(seed)")
            let kept = World.groups.map {
                world.logs[$0].prefix(Int(cut.logs["\($0)"]?.index ?? 0)).filter { $0.time <= cut.time }
            }
            try #require(zip(kept, answered).allSatisfy { $0.count >= $1 }, "seed \(seed)")
            try #require(
                kept.joined().compactMap(\.cause).allSatisfy { $0.index < kept[$0.group].count }, "seed \(seed)")
        }
    }

    @Test("A group without a holder is named, and is not left out")
    func missingHolder() {
        var world = World(seed: 0)
        var search = CutSearch()
        guard case .lacksHolder(group: "2") = search.add(world.survey().filter { $0.key != "2" }) else {
            Issue.record("The search has gone on without the group.")
            return
        }
    }
}
