import CLockstep
import Glibc
import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster

/// A demonstration in which members die: about once a second one is killed with -9, and another takes its place.
final class DemoKilling {
    private let count: Int
    private let seconds: Int
    private let cluster: ProcessCluster
    private let timeline = DemoTimeline()
    private var kills = 0

    private static let pause = Duration.seconds(1)

    init(members count: Int, seconds: Int, callers: Int) throws {
        self.count = count
        self.seconds = seconds
        Terminal.writeLine(
            "\(count.spelled.capitalizedFirst) processes find each other. One of them is killed each second.")
        // On a busy host, live members may be suspected.
        cluster = try ProcessCluster(
            ProcessCluster.Setup(members: count, callers: callers, tolerated: [WorkerProgram.excluded]))
    }

    /// Shows everything up to the verdict, which is the exit code.
    func run() throws {
        try cluster.settle()
        timeline.tell("Processes: \(cluster.processList). \(view)")
        repeat {
            try cluster.wait(until: .now + Self.pause)
            // Replace members that only looked dead first, or the survivors of a kill might lack a majority.
            try replace()
            try kill()
            try replace()
        } while .now < timeline.start + .seconds(seconds)
        try conclude()
    }

    private func kill() throws {
        guard let victim = cluster.members.randomElement() else { return }
        cluster.watchPauses(endingAfter: lockstep_monotonic_ns())
        try cluster.kill([victim.name])
        try cluster.settle()
        kills += 1
        let wait = "The others waited \(cluster.longestPause.asNanoseconds) at most."
        timeline.tell("\(victim.name) (process \(victim.process.id)) is killed. \(view) \(wait)")
    }

    /// Starts new members until the cluster has its size. Members that only looked dead may be missing too.
    private func replace() throws {
        while cluster.members.count < count {
            try cluster.start()
            try cluster.settle()
            guard let newcomer = cluster.members.last else { return }
            timeline.tell("\(newcomer.name) (process \(newcomer.process.id)) comes, and is given the state. \(view)")
        }
    }

    private func conclude() throws {
        let verdict = try cluster.conclude()
        let deaths = kills == 1 ? "One process was killed." : "\(kills.spelled.capitalizedFirst) processes were killed."
        Terminal.writeLine("\(deaths) \(verdict.sentence)")
        if !verdict.isGood { throw ProgramExit.failure }
    }

    // MARK: - Lines

    /// A sentence on the common view, once the members have settled.
    private var view: String {
        guard let view = cluster.members.first?.view else { return "" }
        return "View \(view.number) has \(view.members.spelled) members."
    }
}
