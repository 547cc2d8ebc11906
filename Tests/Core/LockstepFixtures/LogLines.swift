import Logging
import Synchronization

/// A recorder of log lines.
final class LogLines: Sendable {
    fileprivate let kept = Mutex<[String]>([])
    fileprivate let latch: Latch?

    /// - Parameter latch: Blocks the handler until it opens.
    init(behind latch: Latch? = nil) { self.latch = latch }

    var lines: [String] { kept.withLock { $0 } }

    /// Waits for a line with all of these words. A line may be logged after the event that it reports.
    func wait(for words: String...) async throws {
        while !lines.contains(where: { line in words.allSatisfy { line.contains($0) } }) {
            try await Task.sleep(for: .milliseconds(1))
        }
    }

    var logger: Logger { Logger(label: "test") { _ in Handler(lines: self) } }

    private struct Handler: LogHandler {
        let lines: LogLines
        var logLevel = Logger.Level.trace
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            lines.latch?.pass()
            let all = metadata.merging(event.metadata ?? [:]) { $1 }
            lines.kept.withLock { $0.append("\(event.message) \(all)") }
        }
    }
}
