import Lockstep
import LockstepSimulation
import LockstepTesting

/// Scenarios that aim at one rule each. Scenarios with all faults need a thousand seeds and more to show that these rules are needed.
extension ClusterScenario {
    /// The leader is cut off while it proposes, and its proposal arrives while the next leader proposes.
    static func rivalLeaders(seed: UInt64) -> ClusterScenario {
        var random = SeededRandom(seed: seed)
        var delays = SimulatedNetwork.Delays()
        delays.least = 200
        delays.most = 700
        let pushes = Int.random(in: 0...20, using: &random)
        let cutOff = Int64.random(in: 3_000...8_000, using: &random)
        let events = [
            Timed(1_500, .failInChange(node: 0, pushes: pushes, cutOff: cutOff)),
            Timed(2_000, .crash(node: 4, pushes: 0, isKnown: true)),
        ]
        return ClusterScenario(founders: 5, events: events, delays: delays, healTime: 14_000)
    }

    /// A member stops while it reads messages, and goes on when the others have reused the memory of those messages. An earlier
    /// departure takes the places that a raw group keeps for such a member.
    static func reusedMemory(seed: UInt64) -> ClusterScenario {
        var events = [
            Timed(1_000, .leave(node: 4)), Timed(2_000 + Int64(seed % 60), .pause(node: 0, duration: 9_000)),
            Timed(7_500, .leave(node: 1)),
        ]
        events += (0..<4).map { Timed(2_000, .updates(node: $0, group: 0, count: 20)) }
        events += (2..<4).map { Timed(8_500, .updates(node: $0, group: 0, count: 20)) }
        return ClusterScenario(founders: 5, events: events, isCoherent: true, healTime: 11_500)
    }

    /// A member is stopped and cut off for less than a timeout, and answers from its lease while the others go on without it.
    static func staleLease(seed: UInt64) -> ClusterScenario {
        let start = 5_000 + Int64(seed * 37 % 500)
        let length = 600 + Int64(seed * 101 % 1_000)
        var events = [
            Timed(start, .cut(from: [0], to: [1, 2], duration: 10_000)),
            Timed(start, .cut(from: [1, 2], to: [0], duration: 10_000)),
            Timed(start, .pause(node: 0, duration: length)),
        ]
        for time in stride(from: start, to: start + 2_500, by: 250) {
            events += [
                Timed(time, .updates(node: 1, group: 0, count: 1)), Timed(time, .query(node: 0, group: 0, .leased)),
            ]
        }
        return ClusterScenario(founders: 3, events: events, breakAfter: 500, healTime: 16_000)
    }

    /// Two members that do not vote are cut off with one voter, from the two other voters.
    static var readersInAMinority: ClusterScenario {
        let sides = [[0, 1, 2], [3, 4]]
        var events = [0, 1].map { Timed(1_000, .cut(from: sides[$0], to: sides[1 - $0], duration: 20_000)) }
        events += [0, 3].map { Timed(8_000, .updates(node: $0, group: 0, count: 1)) }
        var scenario = ClusterScenario(founders: 5, events: events, healTime: 25_000)
        scenario.readers = [1, 2]
        return scenario
    }

    private init(
        founders: Int, events: [Timed], delays: SimulatedNetwork.Delays? = nil, isCoherent: Bool = false,
        breakAfter: Int64 = .max, healTime: Int64
    ) {
        let plain = ClusterScenario(founders: founders, events: events)
        self.init(
            nodeCount: founders, founderCount: founders, groupSizes: [.max], events: events,
            delays: delays ?? plain.delays, isCoherent: isCoherent, paces: plain.paces, breakAfter: breakAfter,
            settings: plain.settings, healTime: healTime)
    }
}
