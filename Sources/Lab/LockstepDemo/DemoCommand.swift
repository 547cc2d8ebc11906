import ArgumentParser
import LockstepConsole
import LockstepProcessCluster

/// Shows replication at work: several processes, one actor.
struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lockstep-demo",
        abstract: "Watch several processes keep one actor equal.",
        discussion: """
            The processes find each other, share one inventory, and change it from many tasks at once. At the end the \
            copies are compared. The exit code is 0 if all are equal and every call was answered.

            To see a failure, end a process with 'kill -9' while it runs: its number is in the output. With --kill or \
            --durable, every update that was answered must in the end be on every copy exactly once.
            """
    )

    @Option(help: "How many processes to start, 1 to 64.")
    var members = 3

    @Option(help: "How long they call.")
    var seconds = 5

    @Option(help: "How many tasks call at the same time, in each process.")
    var callers = 16

    @Flag(help: "Kill a process with -9 each second, and start another in its place.")
    var kill = false

    @Flag(help: "Keep the actor on disk, kill all processes at once each second, and start them again.")
    var durable = false

    @Option(
        help: ArgumentHelp(
            "Serve a live page and metrics at localhost: the first process at this port, the next at the port after it.",
            valueName: "port"))
    var monitoring: Int?

    @Flag(help: "Print plain lines instead of a live display.")
    var plain = false

    func validate() throws {
        if kill, durable { throw ValidationError("--durable cannot be combined with --kill. Choose one.") }
        try ValidationError.check(seconds, in: 1...86_400, named: "--seconds")
        if kill || durable {
            let mode = kill ? "--kill" : "--durable"
            // With at least three members, a majority survives the loss of one.
            try ValidationError.check(members, in: 3...16, named: "--members with \(mode)")
            try ValidationError.check(callers, in: 1...ProcessCluster.callersMax, named: "--callers with \(mode)")
            guard monitoring == nil else {
                throw ValidationError("--monitoring cannot be combined with \(mode). Choose one.")
            }
        } else {
            try ValidationError.check(members, in: 1...64, named: "--members")
            try ValidationError.check(callers, in: 1...1024, named: "--callers")
            if let monitoring { try ValidationError.check(monitoring, in: 1...65_536 - members, named: "--monitoring") }
        }
    }

    func run() throws {
        Interruption.watch()
        if kill { return try DemoKilling(members: members, seconds: seconds, callers: callers).run() }
        if durable { return try DemoRestarting(members: members, seconds: seconds, callers: callers).run() }
        let display: any DemoDisplay = Terminal.isLive && !plain ? LiveDisplay(seconds: seconds) : PlainDisplay()
        try DemoRun(members: members, seconds: seconds, callers: callers, monitoring: monitoring, display: display)
            .run()
    }
}
