import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepCoordination
import LockstepProtocol
import LockstepSettings
import Logging

/// A member or a client of `Tests/System/network/test_quorum.py`, which records its holds and its answers for a checker.
struct ContenderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "contender",
        abstract: "Compete for leadership and a lock, and record each hold. The variables LOCKSTEP_… are the settings.",
        shouldDisplay: false)

    /// The rules that a real node can switch off.
    enum BrokenRule: String, ExpressibleByArgument, CaseIterable {
        case voters
    }

    @Option(help: "The file to which the events are appended.")
    var events: String

    @Option(help: "A path at which a test creates a file to make this leader resign.")
    var resignFile: String

    @Option(help: "The session timeout of a client, or the session limit of a member.")
    var sessionMilliseconds = 2000

    @Flag(help: "Connect as a client, which only stands for election.")
    var client = false

    @Option(name: .customLong("break"), help: "Switch this rule off on a member.")
    var brokenRule: BrokenRule?

    func run() async throws {
        let contender = Contender(events: try EventFile(path: events), resignPath: resignFile)
        let logger = Logger(label: "contender") { StreamLogHandler.standardError(label: $0) }
        try await endWell {
            if client {
                try await runClient(contender, logger: logger)
            } else {
                try await runMember(contender, logger: logger)
            }
        }
    }

    private func runClient(_ contender: Contender, logger: Logger) async throws {
        var settings = try NodeSettings().clientConfiguration()
        settings.sessionTimeout = .milliseconds(sessionMilliseconds)
        let connected = try await Client.connect(settings, logger: logger)
        // A term can end with the session, so each attempt asks for coordination again.
        await contender.keepTrying("office") { try await contender.lead(in: connected.coordination()) }
    }

    private func runMember(_ contender: Contender, logger: Logger) async throws {
        var settings = try NodeSettings().configuration()
        if brokenRule == .voters {
            settings.testHooks = TestHooks(
                clockAdvance: { 0 }, connectionFilter: { _, _ in true }, rules: Rules.all.subtracting(.voters))
        }
        let node = try await Node.join(settings, logger: logger)

        var counters = [try await node.host(Contender.memoryGroup) { ContendedCounter(actorSystem: $0) }]
        if settings.dataDirectory != nil {
            let durable = try await node.host(Contender.durableGroup, options: GroupOptions(durability: .everyMember)) {
                ContendedCounter(actorSystem: $0)
            }
            counters.append(durable)
        }
        var options = Coordination.Options()
        options.sessionLimit = .milliseconds(sessionMilliseconds)
        let coordination = try await node.coordination(options)

        contender.start("office") { try await contender.lead(in: coordination) }
        contender.start("lock") { try await contender.takeLock(in: coordination) }
        contender.start("status") { try await contender.recordStatus(of: node) }
        for counter in counters {
            contender.start(counter.group.id.name) { try await contender.increment(counter) }
        }
        try await node.run()
    }
}
