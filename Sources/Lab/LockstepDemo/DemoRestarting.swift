import LockstepConsole
import LockstepCoreTesting
import LockstepFleet

/// A demonstration of a durable group: about once a second all members are killed with -9, and come back from their disks.
final class DemoRestarting {
    private let seconds: Int
    private let fleet: Fleet
    private let timeline = DemoTimeline()

    init(members count: Int, seconds: Int, callers: Int) throws {
        self.seconds = seconds
        let folder = try TemporaryFolder()
        Terminal.writeLine(
            "\(count.spelled.capitalizedFirst) processes keep one actor in \(folder.path). All of them are killed each second."
        )
        fleet = try Fleet(
            Fleet.Setup(members: count, callers: callers, tolerated: [FleetWorker.excluded], dataFolder: folder))
    }

    /// Shows everything up to the verdict, which is the exit code.
    func run() throws {
        try fleet.restore()
        timeline.tell("Processes: \(fleet.processList).")
        var restarts = 0
        repeat {
            try fleet.wait(until: .now + .seconds(1))
            try restart()
            restarts += 1
        } while .now < timeline.start + .seconds(seconds)
        let verdict = try fleet.conclude()
        let times = restarts == 1 ? "once" : "\(restarts.spelled) times"
        Terminal.writeLine("All processes were killed \(times). \(verdict.sentence)")
        if !verdict.isGood { throw ProgramExit.failure }
    }

    private func restart() throws {
        let processes = fleet.members.map { "\($0.process.id)" }.joined(separator: " ")
        try fleet.kill(fleet.members.map(\.name))
        timeline.tell(
            "kill -9 \(processes): no process is left. \(fleet.answered.grouped) updates were answered so far.")
        let time = UInt64(try ContinuousClock().measure(fleet.restore) / .nanoseconds(1))
        timeline.tell("\(fleet.processList) have read their disks, and go on after \(time.asNanoseconds).")
    }
}
