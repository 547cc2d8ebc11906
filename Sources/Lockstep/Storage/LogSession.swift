import LockstepLog
import LockstepProtocol
import Synchronization

/// The right to append to a group's log, from the loading of a replica until that replica is given up. The work that an ended
/// session has queued is dropped.
final class LogSession: Sendable {
    let log: GroupLog
    /// Lets the group's poller take a turn.
    let wake: @Sendable () -> Void
    private let durableIndex = Atomic<UInt64>(0)
    private let ended = Atomic<Bool>(false)
    private let behind = Atomic<Bool>(false)
    /// The bytes of the messages that are ordered and have not run.
    let heldBytes = Atomic<Int>(0)

    init(_ log: GroupLog, _ wake: @escaping @Sendable () -> Void) { (self.log, self.wake) = (log, wake) }

    /// The index up to which the log is durable.
    var persisted: UInt64 { durableIndex.load(ordering: .acquiring) }

    var hasEnded: Bool { ended.load(ordering: .relaxed) }

    /// True if other members wait for this disk.
    var isBehind: Bool {
        get { behind.load(ordering: .relaxed) }
        set { behind.store(newValue, ordering: .relaxed) }
    }

    func append(_ record: LogRecord) {
        log.node.append(record, in: self)
        if !log.node.rules.contains(.persistedBeforePublished) { notePersisted(record.end.index) }
    }

    func notePersisted(_ index: UInt64) {
        if durableIndex.max(index, ordering: .releasing).oldValue < index { wake() }
    }

    /// Blocks until a change and all earlier work are durable.
    ///
    /// - Throws: ``StateInterruption`` if the session has ended.
    func wait(for change: (@Sendable (inout GroupHistory) -> Void)? = nil) throws {
        try log.node.wait(for: change.map { (log.group.name, $0) }, in: self)
        guard !hasEnded else { throw StateInterruption.isNotWanted }
    }

    func end() { ended.store(true, ordering: .relaxed) }
}
