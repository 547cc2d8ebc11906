import Glibc
import LockstepCoreTesting
import LockstepProcessCluster

/// One cluster of the plain soak. Each round is a wave of kills, stops, leaves and joins.
final class WaveCluster: SoakCluster {
    static let counts: [SoakCount] = [
        .kills, .stops, .cuts, .leaves, .joins, .falseSuspicions, .acknowledged, .lost, .duplicated, .wrong, .checked,
    ]

    private let report: SoakReport
    private let setup: ProcessCluster.Setup
    private let cluster: ProcessCluster
    private var random: SeededRandom
    private let end: ContinuousClock.Instant

    /// The time after which the next cluster begins, so that a failed seed is quick to repeat.
    private static let lifetime = Duration.seconds(20)

    init(_ setup: ProcessCluster.Setup, seed: UInt64, reportingTo report: SoakReport) throws {
        self.report = report
        self.setup = setup
        random = SeededRandom(seed: seed)
        cluster = try ProcessCluster(setup)
        end = .now + Self.lifetime
    }

    func start() throws { try cluster.settle() }

    func playRound() throws {
        try play(
            SoakWave(members: cluster.members.count, wanted: setup.members, isOverTCP: setup.isOverTCP, using: &random))
        try cluster.waitForEnds()
        try cluster.settle()
    }

    var isSpent: Bool { .now >= end }

    func check() throws { report.add(try cluster.conclude()) }

    func finish() { report[.falseSuspicions] += cluster.unexpectedExclusions }

    private func play(_ wave: SoakWave) throws {
        let names = cluster.namesByRank
        let start = ContinuousClock.now
        var stopped: [Int: ChildProcess] = [:]
        report.tell("With \(names.joined(separator: ", ")):")
        for step in wave.steps {
            try cluster.wait(until: start + .milliseconds(step.start))
            report.tell("    after \(step.start) ms \(step.event.sentence(names))")
            // On one host, a member that was excluded meanwhile has exited.
            if let name = step.event.victim.map({ names[$0] }), !cluster.isRunning(name) { continue }
            switch step.event {
            case .kill(let rank): cluster.dismiss(names[rank], allowing: [.signal(SIGKILL)]).kill()
            // Others may think it dead before it has left.
            case .leave(let rank):
                cluster.dismiss(names[rank], allowing: [.code(0), WorkerProgram.excluded]).terminate()
            case .join: try cluster.start()
            case .stop(let rank):
                stopped[rank] = cluster.doubt(names[rank], allowing: WorkerProgram.excluded)
                stopped[rank]?.stop()
            case .resume(let rank): stopped[rank]?.resume()
            // Others may have gone on without it before it reaches them again.
            case .cut(let rank): cluster.doubt(names[rank], allowing: WorkerProgram.excluded).signal(SIGUSR2)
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
