import Glibc
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// Shows replication at work: several processes, one actor.
@main
enum DemoCommand {
    static func main() async {
        do {
            let words = CommandLine.arguments.dropFirst()
            switch words.first {
            // The members are this program too.
            case DemoMember.command: try await DemoMember(words.dropFirst()).run()
            case FleetWorker.command: try await FleetWorker(words.dropFirst()).run()
            default: try DemoOptions(words).run()
            }
        } catch let exit as ProgramExit {
            Glibc.exit(exit.code)
        } catch {
            Terminal.writeError("\(error)")
            Glibc.exit(EXIT_FAILURE)
        }
    }
}

extension DemoOptions {
    fileprivate func run() throws {
        Interruption.watch()
        if kill { return try DemoKilling(members: members, seconds: seconds, callers: callers).run() }
        if durable { return try DemoRestarting(members: members, seconds: seconds, callers: callers).run() }
        let display: any DemoDisplay = Terminal.isLive && !plain ? LiveDisplay(seconds: seconds) : PlainDisplay()
        try DemoRun(members: members, seconds: seconds, callers: callers, monitoring: monitoring, display: display)
            .run()
    }
}

/// The display of a running demonstration.
protocol DemoDisplay: AnyObject {
    /// Shows the members' current state, if the next frame is due.
    func show(_ members: [DemoWatch])

    /// Reports an event between two frames.
    func note(_ sentence: String)

    /// Shows the members a last time, and leaves the terminal as it was.
    func finish(_ members: [DemoWatch])
}
