import CLockstep
import Logging

/// Logs the peers that this node rejects: one line a second at most, so that no peer can fill the log.
package struct RejectionLog {
    private let logger: Logger
    private var quietUntil = Int64.min
    private var untold = 0

    package init(_ logger: Logger) { self.logger = logger }

    /// - Parameter sentence: The reason that the process was given.
    mutating func note(process: Int32, told sentence: String) {
        note(["process": "\(process)", "told": "\(sentence)"])
    }

    /// Logs a caller from another host that could not be sent a reason.
    package mutating func note(because sentence: String) { note(["because": "\(sentence)"]) }

    private mutating func note(_ metadata: Logger.Metadata) {
        let now = lockstep_monotonic_ns()
        guard now >= quietUntil else {
            untold += 1
            return
        }
        logger.warning(
            "a process was turned away",
            metadata: metadata.merging(["others since the last line": "\(untold)"]) { $1 })
        quietUntil = now + 1_000_000_000
        untold = 0
    }
}
