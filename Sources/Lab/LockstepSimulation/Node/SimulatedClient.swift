import Lockstep
import Logging

/// A client that a simulation steps: its thread and the tasks of its program, as they are in a real one.
package final class SimulatedClient {
    /// Runs the tasks of the client's program.
    package let process: SimulatedProcess
    private let core: ClientCore
    private let loop: ClientLoop
    private var runs = true

    /// - Parameters:
    ///   - seed: Decides the random numbers of the client.
    ///   - time: The time on the client's clocks.
    ///   - connect: Connects with the node at an address; nil if it cannot be reached.
    /// - Throws: If this process has no descriptors left.
    package init(
        _ configuration: ClientConfiguration, seed: UInt64, at time: Int64,
        connect: @escaping (NodeAddress) -> SimulatedSocket?
    ) throws {
        process = SimulatedProcess(seed: seed)
        process.enter(at: time)
        let logger = Logger(label: "lockstep.simulated") { _ in SwiftLogNoOpLogHandler() }
        loop = try ClientLoop(configuration, SimulatedMember.key, logger) { connect($0) }
        core = ClientCore(configuration, loop.orders)
    }

    /// Waits until there is a member, as ``Client/connect(_:logger:)`` does.
    package func connect() async throws -> Client { try await Client(through: core) }

    /// Runs the client's thread as far as it can go without sleeping.
    package func step() { if runs { runs = loop.turn() } }

    /// Closes the client, and lets its tasks come to their end.
    package func end() {
        core.orders.give(.close(PendingReply()))
        step()
        process.end()
        step()
    }

    /// The time at which the thread wakes up by itself, by the client's clock; nil if it does not.
    package var deadline: Int64? { runs ? loop.nextDeadline : nil }
}
