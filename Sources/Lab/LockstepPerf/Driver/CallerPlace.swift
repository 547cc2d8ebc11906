import ArgumentParser
import Lockstep

/// The place from which a member makes its calls.
enum CallerPlace: String, ExpressibleByArgument, CaseIterable {
    /// On the thread that delivers them.
    case poller
    /// On the threads of ordinary tasks.
    case task

    static let help: ArgumentHelp = "Where the callers run: poller, the thread that delivers; or task, any other."

    /// Returns the executor that a node's calling tasks prefer.
    func executor(of node: Node) -> (any TaskExecutor)? { self == .poller ? node.executor : nil }

    /// The description in a report's heading.
    var note: String { self == .poller ? "on the poller" : "from tasks" }
}
