import Glibc
import Lockstep
import LockstepConsole
import LockstepMonitoring
import LockstepProcessCluster
import Logging

/// One member of the demonstration, in a process that ``DemoRun`` has started. SIGTERM asks it to leave.
struct DemoMember {
    /// The first argument of such a process.
    static let command = "demo-member"

    private let configuration: NodeConfiguration
    private let seconds: Int
    private let callers: Int

    /// - Parameter words: The arguments after ``command``.
    init(_ words: some Collection<String>) throws {
        let arguments = MemberArguments(words)
        var configuration = try arguments.configurationOfChild()
        configuration.joinTimeout = DemoLimits.join
        if let port: Int = try? arguments.number("monitoring") {
            configuration.monitoring = Monitoring(listen: NodeAddress("127.0.0.1", port: port))
        }
        self.configuration = configuration
        seconds = try arguments.number("seconds")
        callers = try arguments.number("callers")
    }

    func run() async throws {
        let signals = ProgramSignals.sequence(SIGTERM, SIGINT)
        var logger = Logger(label: configuration.name) { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .warning
        let log = logger
        try await endWell {
            let node = try await Node.join(configuration, logger: log)
            let load = DemoLoad(node: node, name: configuration.name, seconds: seconds, callers: callers)
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { for await _ in signals { return } }
                group.addTask { try await node.run() }
                group.addTask {
                    try await load.run()
                    // The replica stays for the others until the parent has every member's result.
                    try await Task.sleep(for: .seconds(86_400))
                }
                try await group.next()
                group.cancelAll()
            }
        }
    }
}

/// The timeouts of a demonstration.
enum DemoLimits {
    /// The time for all members to find each other.
    static let join = Duration.seconds(20)
    /// The time for the first sign of life after joining, or for the result after the last call.
    static let answer = Duration.seconds(15)
    /// The time for a member to leave, once asked to.
    static let leave = Duration.seconds(5)
}
