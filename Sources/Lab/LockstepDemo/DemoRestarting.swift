import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster

/// A demonstration of a durable group: about once a second all members are killed with -9, and come back from their disks.
final class DemoRestarting {
    private let seconds: Int
    private let cluster: ProcessCluster
    private let timeline = DemoTimeline()

    init(members count: Int, seconds: Int, callers: Int) throws {
        self.seconds = seconds
        let folder = try TemporaryFolder()
        Terminal.writeLine(
            "\(count.spelled.capitalizedFirst) processes keep one actor in \(folder.path). All of them are killed each second."
        )
        cluster = try ProcessCluster(
            ProcessCluster.Setup(
                members: count, callers: callers, tolerated: [WorkerProgram.excluded], dataFolder: folder))
    }

    /// Shows everything up to the verdict, which is the exit code.
    func run() throws {
        try cluster.restore()
        timeline.tell("Processes: \(cluster.processList).")
        var restarts = 0
        repeat {
            try cluster.wait(until: .now + .seconds(1))
            try restart()
            restarts += 1
        } while .now < timeline.start + .seconds(seconds)
        let verdict = try cluster.conclude()
        let times = restarts == 1 ? "once" : "\(restarts.spelled) times"
        Terminal.writeLine("All processes were killed \(times). \(verdict.sentence)")
        if !verdict.isGood { throw ProgramExit.failure }
    }

    private func restart() throws {
        let processes = cluster.members.map { "\($0.process.id)" }.joined(separator: " ")
        try cluster.kill(cluster.members.map(\.name))
        timeline.tell(
            "kill -9 \(processes): no process is left. \(cluster.answered.grouped) updates were answered so far.")
        let time = UInt64(try ContinuousClock().measure(cluster.restore) / .nanoseconds(1))
        timeline.tell("\(cluster.processList) have read their disks, and continue after \(time.asNanoseconds).")
    }
}
