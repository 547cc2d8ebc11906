import Glibc
import Lockstep
import LockstepTesting

/// A client that calls the members of a fleet, in a process that ``Fleet`` has started. SIGUSR1 asks it to end after
/// its current calls.
package struct FleetClientProcess {
    /// The first argument of such a process.
    package static let command = "fleet-client"

    private var configuration: ClientConfiguration
    private let callers: Int

    /// - Parameter words: The arguments behind ``command``.
    package init(_ words: some Collection<String>) throws {
        let arguments = MemberArguments(words)
        try arguments.endWithParent()
        configuration = ClientConfiguration(cluster: try arguments.text("cluster"))
        (configuration.seeds, configuration.security) = (try arguments.addresses("seeds"), .plaintext)
        callers = try arguments.number("callers")
    }

    /// Calls until it is asked to end.
    package func run() async throws {
        let signals = ProgramSignals.sequence(SIGUSR1, SIGTERM)
        let client = try await Client.connect(configuration)
        let load = try FleetLoad(try await client.group(FleetLedger.self, "ledger"), callers: callers, isMixed: true)
        Terminal.writeLine(FleetMessage.begins(descriptor: UInt64(load.sheet.descriptor)).line)
        async let calls: Void = load.run()
        for await _ in signals { break }
        load.stop()
        try await calls
        await client.close()
    }
}
