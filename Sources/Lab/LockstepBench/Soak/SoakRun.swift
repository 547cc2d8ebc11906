import Glibc
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// One cluster of a soak: waves of events, one after the other, and then the account.
final class SoakRun {
    private(set) var counts = SoakCounts()
    /// The most recent events of the run.
    private(set) var story: [String] = []
    private let fleet: Fleet
    private let members: Int
    private let isOverTCP: Bool
    private var random: SeededRandom
    private static let storyMax = 24
    private static let clients = 2

    init(seed: UInt64, members: Int, pollers: Int, sharesMore: Bool, isOverTCP: Bool, usesCanary: Bool) throws {
        self.members = members
        self.isOverTCP = isOverTCP
        random = SeededRandom(seed: seed)
        // On a busy host, live members may be suspected.
        fleet = try Fleet(
            Fleet.Setup(
                members: members, pollers: pollers, tolerated: [FleetWorker.excluded], sharesMore: sharesMore,
                mixesCalls: true, clients: Self.clients, isOverTCP: isOverTCP, usesCanary: usesCanary))
    }

    /// Injects events for a time, and then compares the replicas with the callers' results.
    func run(until end: ContinuousClock.Instant, _ onNews: (SoakCounts) -> Void) throws -> FleetVerdict {
        try fleet.settle()
        repeat {
            let wave = SoakWave(
                members: fleet.members.count, wanted: members, isOverTCP: isOverTCP, using: &random)
            try play(wave)
            try fleet.waitForEnds()
            try fleet.settle()
            counts.falseSuspicions = fleet.unexpectedEnds
            onNews(counts)
        } while .now < end
        return try fleet.conclude()
    }

    private func play(_ wave: SoakWave) throws {
        let names = fleet.namesByRank
        let start = ContinuousClock.now
        var stopped: [Int: ChildProcess] = [:]
        tell("With \(names.joined(separator: ", ")):")
        for step in wave.steps {
            try fleet.wait(until: start + .milliseconds(step.start))
            tell("    after \(step.start) ms \(step.event.sentence(names))")
            // A member that was excluded meanwhile has exited by itself.
            if let name = step.event.victim.map({ names[$0] }), !fleet.isRunning(name) { continue }
            switch step.event {
            case .kill(let rank): fleet.dismiss(names[rank], allowing: [.signal(SIGKILL)]).kill()
            // Others may think it dead before it has left.
            case .leave(let rank): fleet.dismiss(names[rank], allowing: [.code(0), FleetWorker.excluded]).terminate()
            case .join: try fleet.start()
            case .stop(let rank):
                stopped[rank] = fleet.doubt(names[rank], allowing: FleetWorker.excluded)
                stopped[rank]?.stop()
            case .resume(let rank): stopped[rank]?.resume()
            // Others may have gone on without it before it reaches them again.
            case .cut(let rank): fleet.doubt(names[rank], allowing: FleetWorker.excluded).signal(SIGUSR2)
            }
            counts.note(step.event)
        }
    }

    private func tell(_ line: String) { story = (story + [line]).suffix(Self.storyMax) }
}

/// The counts of events in a soak.
struct SoakCounts: Equatable {
    var kills: UInt64 = 0
    var stops: UInt64 = 0
    var leaves: UInt64 = 0
    var joins: UInt64 = 0
    var cuts: UInt64 = 0
    /// Members that were left out though nothing was done to them.
    var falseSuspicions: UInt64 = 0

    mutating func note(_ event: SoakWave.Event) {
        switch event {
        case .kill: kills += 1
        case .stop: stops += 1
        case .leave: leaves += 1
        case .join: joins += 1
        case .cut: cuts += 1
        case .resume: break
        }
    }

    static func + (one: SoakCounts, other: SoakCounts) -> SoakCounts {
        SoakCounts(
            kills: one.kills + other.kills, stops: one.stops + other.stops, leaves: one.leaves + other.leaves,
            joins: one.joins + other.joins, cuts: one.cuts + other.cuts,
            falseSuspicions: one.falseSuspicions + other.falseSuspicions
        )
    }

    /// The counts as a phrase for use within a sentence.
    var text: String {
        let cuts = cuts > 0 ? ", \(cuts.grouped) cuts" : ""
        let stops = "\(stops.grouped) stops\(cuts)"
        return "\(kills.grouped) kills, \(stops), \(leaves.grouped) leaves and \(joins.grouped) joins"
    }
}

extension SoakWave.Event {
    /// The rank of the member that may be missing from now on.
    var victim: Int? {
        switch self {
        case .kill(let rank), .stop(let rank), .leave(let rank), .cut(let rank): rank
        case .resume, .join: nil
        }
    }

    fileprivate func sentence(_ names: [String]) -> String {
        switch self {
        case .kill(let rank): "\(names[rank]) is killed"
        case .stop(let rank): "\(names[rank]) is stopped"
        case .resume(let rank): "\(names[rank]) goes on"
        case .leave(let rank): "\(names[rank]) leaves"
        case .cut(let rank): "connections of \(names[rank]) are cut"
        case .join: "one more joins"
        }
    }
}
