import Lockstep
import LockstepLog
import LockstepProtocol
import Logging

/// The data directory of a simulated node.
package struct SimulatedStorage: Sendable {
    private let disk: any Disk
    private let segmentBytes: Int
    private var configuration = NodeConfiguration(cluster: SimulatedMember.cluster, name: "simulated", expecting: 1)
    /// Takes a line for the transcript.
    let note: @Sendable (String) -> Void

    /// Creates the storage on a disk, which must be unlocked and answer at once until the node is created.
    package init(
        _ disk: any Disk, among nodeCount: Int, segmentBytes: Int, failureTimeout: Duration, diskTimeout: Duration,
        note: @escaping @Sendable (String) -> Void
    ) {
        self.disk = disk
        self.segmentBytes = segmentBytes
        self.note = note
        configuration.expecting = nodeCount
        configuration.failureTimeout = failureTimeout
        configuration.diskTimeout = diskTimeout
    }

    /// Opens the log in a process that has no other tasks yet.
    func open(in process: SimulatedProcess, rules: Rules) throws -> NodeLog {
        let reply = PendingReply()
        let logger = Logger(label: "lockstep.simulated") { _ in Handler(note: note) }
        Task {
            do {
                reply.succeed(
                    try await NodeLog.open(
                        disk, for: configuration, segmentBytes: segmentBytes, rules: rules, logger: logger))
            } catch {
                reply.fail(error)
            }
        }
        while process.runNext() {}
        precondition(reply.isAnswered, "a simulated directory must open at once")
        return try reply.outcome()
    }

    private struct Handler: LogHandler {
        let note: @Sendable (String) -> Void
        var logLevel = Logger.Level.info
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            let values = (event.metadata ?? [:]).map { " \($0)=\($1)" }.sorted()
            note("logs: \(event.message)\(values.joined())")
        }
    }
}
