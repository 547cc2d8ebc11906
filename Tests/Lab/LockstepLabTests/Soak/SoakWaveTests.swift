import LockstepTesting
import Testing

@testable import LockstepLab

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

    @Test("A wave over TCP leaves a majority of the five voters, and replaces only absent voters", arguments: 3...5)
    func ofHostsAMajorityStaysWhateverDies(members: Int) {
        let waves = waves(members: members, isOverTCP: true)
        for wave in waves {
            let joining = wave.steps.count { $0.event == .join }
            let victims = wave.steps.compactMap(\.event.victim)
            #expect(members - victims.count >= 3 && members + joining <= 5, "\(wave)")
        }
        #expect(waves.flatMap(\.steps).contains { $0.event == .cut(0) } == (members > 3))
    }

    @Test("A soak wave is reproducible from its seed")
    func aSeedGivesTheSameWave() {
        #expect(waves(members: 5, seeds: 50) == waves(members: 5, seeds: 50))
    }
}

extension SoakWave.Step {
    fileprivate var isKill: Bool { if case .kill = event { true } else { false } }
}
