import Glibc
import LockstepConsole
import LockstepTestSupport
import Testing

@testable import LockstepBench
@testable import LockstepFleet

@Suite("The faults of the soak on several hosts")
struct HostPlanTests {
    private func waves(hosts: Int = 5, kinds: [HostFault] = HostFault.allCases, seed: UInt64) -> [HostWave] {
        var plan = HostPlan(hosts: hosts, kinds: kinds, seed: seed)
        return (0..<30).map { _ in plan.nextWave(limit: .max) }
    }

    @Test("A seed gives the same faults again, and another seed gives others")
    func seedReplays() {
        #expect(waves(seed: 7) == waves(seed: 7))
        #expect(waves(seed: 7) != waves(seed: 11))
    }

    @Test(
        "After each wave a majority of the hosts and of the seeds runs, and only dead hosts are started",
        arguments: 3...9)
    func majorityRunsAfterEachWave(hosts: Int) {
        for seed in UInt64(0)..<8 {
            let layout = HostLayout(hosts: hosts, seed: seed)
            var running = Set(layout.hosts)
            for wave in waves(hosts: hosts, seed: seed) {
                for event in wave.steps.map(\.event) + wave.starts.map(HostWave.Event.start) {
                    switch event {
                    case .kill(let host), .terminate(let host), .vanish(let host):
                        #expect(running.remove(host) != nil && host != layout.survivor)
                    case .start(let host): #expect(running.insert(host).inserted)
                    default: break
                    }
                }
                #expect(2 * running.count > hosts && 2 * running.intersection(layout.seeds).count > layout.seeds.count)
            }
        }
    }

    @Test("Any host may stay dead after all were killed, the first seed too")
    func anyMajorityIsStarted() {
        let starts = (0..<10).flatMap { waves(kinds: [.kill], seed: 4 * $0) }.map { Set($0.starts) }
        #expect(Set(starts.filter { $0.count == 3 }).count == 10)
    }

    @Test("Four seeds in a row have clusters with and without hosts that are no seeds, and with and without a survivor")
    func layoutsVary() {
        let layouts = (UInt64(41)...44).map { HostLayout(hosts: 5, seed: $0) }
        #expect(
            Set(layouts.map { [$0.seeds.count, $0.survivor == nil ? 0 : 1] }) == [[5, 0], [5, 1], [3, 0], [3, 1]])
    }

    @Test("A wave has no more faults than are left")
    func waveKeepsLimit() {
        var plan = HostPlan(hosts: 5, kinds: HostFault.allCases, seed: 1)
        #expect(plan.nextWave(limit: 1).faults.count == 1)
    }

    @Test(
        "Each kind of partition cuts the paths that its name says", arguments: [HostFault.partition, .oneWay, .bridged])
    func partitionsCutTheirPaths(kind: HostFault) {
        let cuts = waves(kinds: [kind], seed: 0).flatMap(\.steps).compactMap { step -> HostCut? in
            if case .cut(let cut) = step.event { cut } else { nil }
        }
        #expect(!cuts.isEmpty)
        for paths in cuts.map(\.paths) {
            let reversed = paths.count { paths.contains(HostCut.Path(from: $0.to, to: $0.from)) }
            #expect(reversed == (kind == .oneWay ? 0 : paths.count))
            #expect(Set(paths.flatMap { [$0.from, $0.to] }).count { $0 < 5 } == (kind == .bridged ? 4 : 5))
        }
    }
}

@Suite("The checks of the soak on several hosts")
struct HostCheckTests {
    /// Updates 11 and 12 overlap, and so may run in any order. The query and update 13 come after both.
    private static let answers = [
        JournalAnswer(update: 11, position: 2, began: 1, ended: 4),
        JournalAnswer(update: 12, position: 1, began: 2, ended: 5),
        JournalAnswer(update: nil, position: 2, began: 6, ended: 7),
        JournalAnswer(update: 13, position: 4, began: 8, ended: 9),
    ]

    private func violation(adding answer: JournalAnswer? = nil, replicas: [[UInt64]] = []) -> String? {
        var history = JournalHistory()
        for answer in Self.answers { history.add(answer, to: "h0") }
        if let answer { history.add(answer, to: "c0") }
        do {
            try history.checkOrder()
            try history.check(replicas.enumerated().map { ("h\($0)", $1) })
            return nil
        } catch {
            return "\(error)"
        }
    }

    @Test("Replicas may hold updates that were never answered, and one may be ahead")
    func goodHistoryPasses() { #expect(violation(replicas: [[12, 11, 99, 13], [12, 11, 99, 13, 14]]) == nil) }

    @Test(
        "Answers of a second cluster, and stale queries, are found",
        arguments: [
            (UInt64?(20), UInt64(2), "Updates of h0 and of c0 both got the position 2."),
            (20, 3, "An update of c0 got the position 3, although h0 had got the position 4 before the call began."),
            (nil, 3, "A query of c0 got the position 3, although h0 had got the position 4 before the call began."),
        ])
    func wrongAnswerIsFound(update: UInt64?, position: UInt64, sentence: String) {
        #expect(violation(adding: JournalAnswer(update: update, position: position, began: 10, ended: 11)) == sentence)
    }

    @Test(
        "Updates that are lost, reordered or repeated on a replica are found",
        arguments: [
            ([UInt64]([12, 11, 99]), "The replica of h1 lacks the update of h0 that got the position 4."),
            ([11, 12, 99, 13], "The replica of h1 lacks the update of h0 that got the position 2."),
            ([12, 11, 98, 13, 14], "The replicas of h0 and h1 differ at the position 3."),
            ([12, 11, 99, 13, 11], "The update at the position 5 ran twice."),
        ])
    func wrongReplicaIsFound(replica: [UInt64], sentence: String) {
        #expect(violation(replicas: [[12, 11, 99, 13], replica]) == sentence)
    }

    @Test("A process's messages reach the soak unchanged")
    func messagesSurvive() {
        for message in Self.answers.map(JournalMessage.answer) + [.entry(.max), .end] {
            #expect(JournalMessage(message.line) == message)
        }
    }

    @Test("A descriptor more after each wave is a leak, and descriptors that come and go are not")
    func leakIsFound() throws {
        #expect(Footprint.growth(of: (0..<30).map { Footprint(descriptors: $0) })?.isLeak == true)
        #expect(Footprint.growth(of: (0..<30).map { Footprint(descriptors: $0 % 3 * 20) }) == Footprint())
        let own = try #require(Footprint(of: getpid()))
        #expect(own.descriptors > 0 && own.mappings > 0 && own.mebibytes > 0)
    }

    @Test("The report has the median and the worst time to the first answer, and a missed goal is no violation")
    func reportHasGoals() throws {
        let report = SoakReport(.hosts(5), counting: HostCluster.counts, seed: 1, options: [])
        report.recoveries = HostRecoveries(firstAnswers: [2_000_000_000, 100_000_000, 400_000_000])
        let line = try report.json.line()
        let goals = """
            "goals":[{"name":"median time to the first answer","value":0.4,"bound":1.5,"met":true},\
            {"name":"worst time to the first answer","value":2,"bound":1.5,"met":false}]
            """
        #expect(line.hasMembers(goals), "\(line)")
        #expect(report.violation == nil)
    }
}
