import Glibc
import Lockstep
import LockstepConsole
import LockstepCoreTesting

/// A client that calls the members of a process cluster, in a process that ``ProcessCluster`` has started. SIGUSR1 asks it to end after
/// its current calls.
package struct ClientProgram {
    /// The first argument of such a process.
    package static let command = "client"

    private var configuration: ClientConfiguration
    private let callers: Int
    private let isStrict: Bool

    /// - Parameter words: The arguments after ``command``.
    package init(_ words: some Collection<String>) throws {
        let arguments = MemberArguments(words)
        try arguments.endWithParent()
        configuration = ClientConfiguration(cluster: try arguments.text("cluster"))
        configuration.seeds = try arguments.addresses("seeds")
        configuration.security = .plaintext
        callers = try arguments.number("callers")
        isStrict = try arguments.text("strict") == "1"
        // On a busy host, a false suspicion would fail queries.
        if isStrict { configuration.failureTimeout = .seconds(10) }
    }

    /// Calls until it is asked to end.
    package func run() async throws {
        let signals = ProgramSignals.sequence(SIGUSR1, SIGTERM)
        let client = try await Client.connect(configuration)
        let load = try CallerLoad(
            try await client.group(UpdateLedger.self, "ledger"), callers: callers, isMixed: true, isStrict: isStrict)
        Terminal.writeLine(WorkerMessage.begins(descriptor: UInt64(load.sheet.descriptor)).line)
        let stopper = Task { for await _ in signals { load.stop() } }
        defer { stopper.cancel() }
        try await load.run()
        await client.close()
    }
}
