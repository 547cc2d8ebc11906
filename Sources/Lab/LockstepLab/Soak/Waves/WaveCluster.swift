import Glibc
import LockstepCoreTesting
import LockstepFleet

/// One cluster of the plain soak. Each round is a wave of kills, stops, leaves and joins.
final class WaveCluster: SoakCluster {
    static let counts: [SoakCount] = [
        .kills, .stops, .cuts, .leaves, .joins, .falseSuspicions, .acknowledged, .lost, .duplicated, .wrong, .checked,
    ]

    private let report: SoakReport
    private let setup: Fleet.Setup
    private let fleet: Fleet
    private var random: SeededRandom
    private let end: ContinuousClock.Instant

    /// The time after which the next cluster begins, so that a failed seed is quick to repeat.
    private static let lifetime = Duration.seconds(20)

    init(_ setup: Fleet.Setup, seed: UInt64, reportingTo report: SoakReport) throws {
        self.report = report
        self.setup = setup
        random = SeededRandom(seed: seed)
        fleet = try Fleet(setup)
        end = .now + Self.lifetime
    }

    func start() throws { try fleet.settle() }

    func playRound() throws {
        try play(
            SoakWave(members: fleet.members.count, wanted: setup.members, isOverTCP: setup.isOverTCP, using: &random))
        try fleet.waitForEnds()
        try fleet.settle()
    }

    var isSpent: Bool { .now >= end }

    func check() throws { report.add(try fleet.conclude()) }

    func finish() { report[.falseSuspicions] += fleet.unexpectedEnds }

    private func play(_ wave: SoakWave) throws {
        let names = fleet.namesByRank
        let start = ContinuousClock.now
        var stopped: [Int: ChildProcess] = [:]
        report.tell("With \(names.joined(separator: ", ")):")
        for step in wave.steps {
            try fleet.wait(until: start + .milliseconds(step.start))
            report.tell("    after \(step.start) ms \(step.event.sentence(names))")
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
            if let count = step.event.count { report[count] += 1 }
        }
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

    fileprivate var count: SoakCount? {
        switch self {
        case .kill: .kills
        case .stop: .stops
        case .leave: .leaves
        case .join: .joins
        case .cut: .cuts
        case .resume: nil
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
