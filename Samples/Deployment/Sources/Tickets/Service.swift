import Glibc
import Lockstep
import LockstepSettings
import Logging

/// Gives out numbers that never repeat.
@Replicated
distributed actor Dispenser {
    private var last = 0

    distributed func draw() -> Int {
        last += 1
        return last
    }
}

@main
enum Service {
    private static let logger = Logger(label: "tickets")

    static func main() async throws {
        do {
            let node = try await Node.join(NodeSettings().configuration(), logger: logger)
            let dispenser = try await node.host("tickets", options: GroupOptions(durability: .everyMember)) {
                Dispenser(actorSystem: $0)
            }
            Task { await drawTicket(from: dispenser) }
            // Serves clients until SIGTERM, then hands over and leaves.
            try await node.run()
        } catch let error as LockstepError {
            logger.critical("\(error)")
            exit(error.exitCode)
        }
    }

    /// Shows in the log that the numbers go on across restarts.
    private static func drawTicket(from dispenser: Dispenser.Handle) async {
        do {
            let number = try await dispenser.draw()
            logger.info("drew ticket \(number)")
        } catch {
            logger.warning("drew no ticket: \(error)")
        }
    }
}
