import LockstepConsole
import LockstepTestSupport
import LockstepTesting
import Testing

@testable import LockstepBench
@testable import LockstepFleet

@Suite("Fault waves of the soak test")
struct SoakWaveTests {
    private func waves(members: Int, isOverTCP: Bool = false, seeds: UInt64 = 500) -> [SoakWave] {
        (0..<seeds).map { seed in
            var random = SeededRandom(seed: seed)
            return SoakWave(members: members, wanted: 5, isOverTCP: isOverTCP, using: &random)
        }
    }

    @Test("A wave leaves a majority of the living members, even counting joiners", arguments: 1...7)
    func aMajorityOfTheLivingGoesOnWhateverTheNewcomersDo(members: Int) {
        for wave in waves(members: members) where wave.steps.contains(where: { $0.event != .join }) {
            let joining = wave.steps.count { $0.event == .join }
            let killed = wave.steps.count(where: \.isKill)
            let victims = wave.steps.compactMap(\.event.victim)
            #expect(2 * (members - victims.count) > members - killed + joining, "\(wave)")
        }
    }

    @Test("A wave affects each member at most once", arguments: 2...7)
    func nothingHappensTwiceToOneMember(members: Int) {
        for wave in waves(members: members) {
            let victims = wave.steps.compactMap(\.event.victim)
            #expect(Set(victims).count == victims.count, "\(wave)")
            #expect(victims.allSatisfy { (0..<members).contains($0) }, "\(wave)")
        }
    }

    @Test("A wave resumes every member that it stops")
    func waveResumesStoppedMembers() {
        for wave in waves(members: 5) {
            for (place, step) in wave.steps.enumerated() {
                guard case .stop(let rank) = step.event else { continue }
                #expect(wave.steps[(place + 1)...].contains { $0.event == .resume(rank) }, "\(wave)")
            }
            #expect(wave.steps.map(\.start) == wave.steps.map(\.start).sorted())
        }
    }

    @Test("Waves include joins, and kill, stop or remove members of every rank")
    func everythingHappensSometimes() {
        let events = waves(members: 5).flatMap(\.steps).map(\.event)
        for rank in 0..<5 {
            for event in [SoakWave.Event.kill(rank), .stop(rank), .leave(rank)] { #expect(events.contains(event)) }
        }
        #expect(events.contains(.join))
        // The last member is joined by others.
        #expect(waves(members: 1).flatMap(\.steps).contains { $0.event == .join })
        // Of four members three may die at once, and of two one.
        for members in [2, 4] {
            #expect(waves(members: members).contains { $0.steps.count == members - 1 && $0.steps.allSatisfy(\.isKill) })
        }
    }

    @Test("A wave over TCP leaves a majority of all members", arguments: 3...7)
    func ofHostsAMajorityStaysWhateverDies(members: Int) {
        let waves = waves(members: members, isOverTCP: true)
        for wave in waves where wave.steps.contains(where: { $0.event != .join }) {
            let joining = wave.steps.count { $0.event == .join }
            let victims = wave.steps.compactMap(\.event.victim)
            #expect(2 * (members - victims.count) > members + joining, "\(wave)")
        }
        #expect(waves.flatMap(\.steps).contains { $0.event == .cut(0) })
    }

    @Test("A soak wave is reproducible from its seed")
    func aSeedGivesTheSameWave() {
        #expect(waves(members: 5, seeds: 50) == waves(members: 5, seeds: 50))
    }
}

extension SoakWave.Step {
    fileprivate var isKill: Bool { if case .kill = event { true } else { false } }
}

@Suite("The soak report")
struct SoakReportTests {
    private let counts = SoakCounts(kills: 4, stops: 3, leaves: 2, joins: 1)

    private func verdict(lost: UInt64 = 0) -> FleetVerdict {
        FleetVerdict([FleetVerdict.Replica(name: "m0", sequences: [1: 70])], acknowledged: [(1, 70 + lost)])
    }

    @Test("The soak report sums the counts of its clusters")
    func addsUpClusters() throws {
        var report = SoakReport(members: 5, seed: 9)
        report.add(counts, story: [], verdict())
        report.add(counts, story: [], verdict())
        report.seconds = 40
        let expected = """
            "seconds":40.0,"members":5,"seed":9,"clusters":2,"kills":8,"stops":6,"leaves":4,"joins":2,"cuts":0,"falseSuspicions":0,\
            "acknowledged":140,"lost":0,"duplicated":0,"wrong":0,"checked":0,"violation":null,"failedSeed":null
            """
        #expect(try report.json.line().hasMembers(expected))
        #expect(
            report.text == """
                Two clusters in 40 s, with 8 kills, 6 stops, 4 leaves and 2 joins.
                140 updates were acknowledged, and each was on every replica of its cluster exactly once.

                """
        )
    }

    @Test("The soak report mentions false suspicions")
    func saysThatTheHostIsTooBusy() {
        var report = SoakReport(members: 5, seed: 9)
        report.add(SoakCounts(falseSuspicions: 2), story: [], verdict())
        #expect(report.text.contains("Two times a member was left out to which nothing was done"))
    }

    @Test("A failed soak report gives the seed, the events and the command to repeat it")
    func failedReportGivesSeedAndCommand() throws {
        var report = SoakReport(members: 5, seed: 9, options: " --tcp")
        report.add(counts, story: [], verdict())
        report.add(counts, story: ["m1 is killed"], verdict(lost: 2))
        #expect(report.violation != nil)
        #expect(try report.json.line().hasMembers(#""lost":2,"failedSeed":10"#))
        let lines = report.text.split(separator: "\n")
        #expect(lines[1].hasPrefix("The cluster with the seed 10 went wrong. 72 updates were acknowledged: 2 of them"))
        #expect(lines.contains("m1 is killed"))
        #expect(lines.last == "To see it again, perhaps: lockstep-lab soak --members 5 --seed 10 --tcp")
    }
}
