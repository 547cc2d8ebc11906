import LockstepLog

/// Joins the parts of long updates in a log, as a replica does, for code that reads the log without running it.
struct LoggedParts {
    private var parts = PartialMessages()
    private var term: UInt64 = 0

    init() {}

    /// Begins with the parts that a snapshot has. It blocks.
    init(after snapshot: Snapshot, in reader: HistoryReader) throws {
        term = snapshot.position.term
        guard let bytes = try LoggedState(snapshot, in: reader).encodedValue(of: PartialMessages.name) else { return }
        parts = try PartialMessages(encoded: bytes)
    }

    /// Lends the message of an update to `body`: at once, or for a part, when the message is whole. Returns nil if `body` was not called.
    @discardableResult
    mutating func withWhole<Result>(
        of entry: LogEntry, at position: LogPosition, _ body: (UnsafeRawBufferPointer) -> Result?
    ) -> Result? {
        if exchange(&term, with: position.term) != position.term { parts = PartialMessages() }
        guard entry.kind == .update else { return nil }
        guard let part = MessagePart(entry.payload) else { return body(entry.payload) }
        return parts.add(part, from: 0).flatMap { whole in withExtendedLifetime(whole) { body(whole.filled) } }
    }
}
