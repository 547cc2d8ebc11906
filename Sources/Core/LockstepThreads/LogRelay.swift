import Dispatch
import Logging
import Synchronization

/// A log handler that calls the user's handler on a separate thread. The user's handler may block on a disk or a terminal; a node
/// whose threads block looks dead to the other members.
package struct LogRelay: LogHandler {
    /// The most lines that wait for a slow handler. Further lines are dropped and counted.
    private static let linesMax = 4096
    /// The longest time that ``flush()`` waits.
    private static let flushTimeout = Duration.seconds(1)

    private var target: Logger
    private let line = Line()

    /// The lines that wait for the user's handler, in order.
    private final class Line: Sendable {
        let queue = DispatchQueue(label: "lockstep-log")
        let count = Atomic<Int>(0)
        let lost = Atomic<Int>(0)
    }

    /// Returns a logger that never blocks its caller.
    package static func relaying(to logger: Logger) -> Logger {
        Logger(label: logger.label) { _ in LogRelay(target: logger) }
    }

    private init(target: Logger) { self.target = target }

    package var use: ResourceUse { ResourceUse(.logLines, line.count.load(ordering: .relaxed), of: Self.linesMax) }

    package func log(event: LogEvent) {
        guard line.count.load(ordering: .relaxed) < Self.linesMax else {
            line.lost.wrappingAdd(1, ordering: .relaxed)
            return
        }
        line.count.wrappingAdd(1, ordering: .relaxed)
        line.queue.async { [line, target] in
            let lost = line.lost.exchange(0, ordering: .relaxed)
            if lost > 0 { target.warning("\(lost) lines were lost, because the log handler does not keep up") }
            target.log(
                level: event.level, event.message, error: event.error, metadata: event.metadata, source: event.source,
                file: event.file, function: event.function, line: event.line)
            line.count.wrappingSubtract(1, ordering: .relaxed)
        }
    }

    /// Waits until the user's handler has returned for every line so far, for one second at most.
    package func flush() async {
        let end = PendingReply(onCancel: .ends)
        line.queue.async { end.succeed(()) }
        let alarm = Task {
            try await sleep(for: Self.flushTimeout)
            end.succeed(())
        }
        // Only a cancellation throws, and the lines are still written then.
        try? await end.value(as: Void.self)
        alarm.cancel()
    }

    // MARK: - Settings of the user's logger

    package var logLevel: Logger.Level {
        get { target.logLevel }
        set { target.logLevel = newValue }
    }

    package var metadata: Logger.Metadata {
        get { target.handler.metadata }
        set { target.handler.metadata = newValue }
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { target[metadataKey: key] }
        set { target[metadataKey: key] = newValue }
    }
}
