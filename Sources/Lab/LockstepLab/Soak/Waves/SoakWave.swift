import LockstepCoreTesting

/// Events that hit the members of a process cluster at about the same time, drawn from a seed.
struct SoakWave: Equatable {
    /// The steps, in chronological order.
    let steps: [Step]

    struct Step: Equatable {
        /// Milliseconds from the beginning of the wave.
        let start: Int
        let event: Event
    }

    /// An event, with the rank of the member that it affects.
    enum Event: Equatable {
        case kill(Int)
        case stop(Int)
        case resume(Int)
        case leave(Int)
        case cut(Int)
        case join
    }

    private static let eventsMax = 4
    /// The range of the events' start times, in milliseconds: so short that many fall into a view change.
    private static let spread = 0...40
    /// The milliseconds of a stop below the failure timeout.
    private static let shortStop = 5...60
    /// The milliseconds of a stop above the failure timeout.
    private static let longStop = 150...500
    /// The milliseconds of a stop that is long enough for the member to be replaced.
    private static let longestStop = 500...5000

    /// Draws a wave for a process cluster of `members` working members, whose size should stay near `wanted`.
    ///
    /// - Parameter isOverTCP: True if the members act as on separate hosts. Their connections are cut too, and the
    ///   cluster has `wanted` voters, whose places the newcomers take.
    init(members: Int, wanted: Int, isOverTCP: Bool = false, using random: inout SeededRandom) {
        var victims = random.shuffled(Array(0..<members))
        var killed = 0
        var away = 0
        var joining = 0
        var steps: [Step] = []
        for _ in 0..<random.pick(1...Self.eventsMax) {
            let living = members - killed
            let isWhole = steps.allSatisfy { $0.event == .join }
            let hasRoom = isWhole || Self.hasMajority(living, away: away, joining: joining + 1)
            let mayJoin = isOverTCP ? members + joining < wanted : hasRoom && members + joining < wanted + 2
            let mayLose =
                isOverTCP
                ? 2 * (living - away - 1) > wanted : Self.hasMajority(living, away: away + 1, joining: joining)
            let mayKill = isOverTCP ? mayLose : Self.hasMajority(living - 1, away: away, joining: joining)
            let isSmall = living - away + joining < wanted
            if mayJoin, !mayKill || random.oneIn(isSmall ? 2 : 5) {
                steps.append(Step(start: random.pick(Self.spread), event: .join))
                joining += 1
            } else if mayKill {
                let loss = Self.loss(
                    of: victims.removeLast(), mustDie: !mayLose, mayBeCutOff: isOverTCP, using: &random)
                if !isOverTCP, case .kill = loss[0].event { killed += 1 } else { away += 1 }
                steps += loss
            }
        }
        self.steps = steps.sorted { $0.start < $1.start }
    }

    /// Returns true if the members that are not away are a majority of the live ones, even in a view whose newcomers
    /// cannot help yet. On one host, killed members do not count.
    private static func hasMajority(_ living: Int, away: Int, joining: Int) -> Bool {
        2 * (living - away) > living + joining
    }

    private static func loss(
        of rank: Int, mustDie: Bool, mayBeCutOff: Bool, using random: inout SeededRandom
    ) -> [Step] {
        let start = random.pick(spread)
        let kind = mustDie ? 1 : random.pick(1...(mayBeCutOff ? 14 : 10))
        switch kind {
        case ...4: return [Step(start: start, event: .kill(rank))]
        case 5: return [Step(start: start, event: .leave(rank))]
        case 11...: return [Step(start: start, event: .cut(rank))]
        default:
            let time = random.pick(random.oneIn(20) ? longestStop : kind < 8 ? shortStop : longStop)
            return [Step(start: start, event: .stop(rank)), Step(start: start + time, event: .resume(rank))]
        }
    }
}
