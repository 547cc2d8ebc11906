import Glibc
import LockstepCoreTesting
import LockstepLog
import LockstepProcessCluster

/// One durable cluster of a soak. Each round has a fault of some members, and then a restart of all.
final class DurableCluster: SoakCluster {
    static let counts: [SoakCount] = [
        .restarts, .partialKills, .recoveryKills, .damages, .fullDisks, .exclusions, .acknowledged, .lost, .duplicated,
        .wrong,
    ]

    private let report: SoakReport
    private let folder: TemporaryFolder
    private let cluster: ProcessCluster
    /// The file system of the first member; nil if this user cannot mount one.
    private let small: SmallFileSystem?
    private let names: [String]
    private var random: SeededRandom
    /// The kinds of damage that remain to be applied before any is repeated.
    private var damages: [DirectoryDamage] = []
    private var round = 0

    /// The ledger and its parent keep a record of every process, so a cluster cannot go on forever.
    private static let roundsMax = 25

    init(seed: UInt64, members: Int, pollers: Int, reportingTo report: SoakReport) throws {
        let folder = try TemporaryFolder()
        let names = (0..<members).map(ProcessCluster.name)
        var small: SmallFileSystem?
        do { small = try SmallFileSystem(at: "\(folder.path)/\(names[0])") } catch { report.mountFailure = "\(error)" }
        self.report = report
        self.folder = folder
        self.names = names
        self.small = small
        random = SeededRandom(seed: seed)
        cluster = try ProcessCluster(
            ProcessCluster.Setup(
                members: members, pollers: pollers, tolerated: [WorkerProgram.excluded], mixesCalls: true,
                dataFolder: folder))
    }

    func start() throws { try cluster.restore() }

    func playRound() throws {
        try work()
        if round % 8 == 2, let small { try fill(small) } else { try killSome(1 + round % 2) }
        try work()
        try restartAll(damaging: round % 2 == 0, interrupting: round % 3 == 1)
        round += 1
    }

    var isSpent: Bool { round == Self.roundsMax }

    func check() throws { report.add(try cluster.conclude()) }

    func finish() {
        report[.exclusions] += cluster.unexpectedExclusions
        if report.violation != nil {
            folder.isKept = true
            report.keptFolder = folder.path
            if small != nil { report.addEvidence(["The directory of \(names[0]) was in memory, and is not kept."]) }
        }
        for member in cluster.members { member.process.kill() }
    }

    private func work() throws {
        try cluster.wait(until: .now + .milliseconds(Int.random(in: 10...200, using: &random)))
    }

    // MARK: - Faults

    /// Kills members while the others go on, and starts them again.
    private func killSome(_ count: Int) throws {
        try kill(count, "under load")
        report[.partialKills] += 1
        // Without the wait, the new processes meet the others in the middle of a change of holders.
        if Bool.random(using: &random) { try work() }
        try cluster.restore()
    }

    private func restartAll(damaging: Bool, interrupting: Bool) throws {
        // A process that outlives the others for a moment may become the only holder, unless it is stopped.
        if damaging { stopAll() }
        try kill(names.count, "under load")
        if damaging { try damageOne() }
        if interrupting {
            try cluster.startMissing()
            try cluster.wait(for: "The first view after a restart") { $0.members.contains { $0.view != nil } }
            try cluster.wait(until: .now + .microseconds(Int.random(in: 0...60_000, using: &random)))
            try kill(.random(in: 1...names.count, using: &random), "during recovery")
            report[.recoveryKills] += 1
        }
        try cluster.restore()
        report[.restarts] += 1
    }

    private func stopAll() { for member in cluster.members { member.process.stop() } }

    private func kill(_ count: Int, _ moment: String) throws {
        let victims = names.shuffled(using: &random).prefix(count).filter(cluster.isRunning)
        report.tell("Killed \(moment): \(victims.joined(separator: ", ")).")
        try cluster.kill(victims)
    }

    /// Damages one directory, unless a recovery may need it.
    private func damageOne() throws {
        let paths = names.map { "\(folder.path)/\($0)" }
        guard try DirectoryDamage.isSurvivable(among: paths) else { return }
        if damages.isEmpty { damages = DirectoryDamage.all.shuffled(using: &random) }
        let damage = damages.removeLast()
        let victim = Int.random(in: names.indices, using: &random)
        guard let text = try damage.apply(to: LocalDisk(paths[victim]), using: &random) else { return }
        report.tell("In the directory of \(names[victim]), \(text).")
        report[.damages] += 1
    }

    /// Fills the first member's disk. That member must end, because it is demoted or cannot write. The others must go on, and it must come back once there is room.
    private func fill(_ small: SmallFileSystem) throws {
        try cluster.restore()
        report.tell("The disk of \(names[0]) is filled.")
        let process = cluster.dismiss(names[0], allowing: [.code(EX_IOERR), WorkerProgram.excluded])
        try cluster.wait(for: "The end of \(names[0]) on a full disk") { _ in
            // Again and again, because the member frees room as it cuts its log.
            try small.fill()
            return process.status != nil
        }
        try cluster.waitForEnds()
        try cluster.settle()
        try small.makeRoom()
        try cluster.restore()
        report[.fullDisks] += 1
    }
}
