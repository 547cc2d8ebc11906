import Logging

/// The handler of ``UpdateContext/logger``. It accepts every level, because a message that only some replicas evaluated could change their states.
struct CallLogHandler: LogHandler {
    /// Nil if another replica writes the lines.
    let target: Logger?
    var metadata: Logger.Metadata
    var logLevel = Logger.Level.trace

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        guard let target, event.level >= target.logLevel else { return }
        var event = event
        event.metadata = metadata.merging(event.metadata ?? [:]) { _, own in own }
        target.handler.log(event: event)
    }
}
