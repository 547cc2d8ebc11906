import LockstepLog
import LockstepProtocol
import Synchronization

/// The right to append to a group's log, from the loading of a replica until that replica is given up. The work that an ended
/// session has queued is dropped.
package final class LogSession: Sendable {
    package let log: GroupLog
    /// Lets the group's poller take a turn.
    let wake: @Sendable () -> Void
    private let durableIndex = Atomic<UInt64>(0)
    /// The index up to which every holder has the log on disk, and the index of the last mark that is durable here.
    private let writtenIndex = Atomic<UInt64>(0)
    private let markedIndex = Atomic<UInt64>(0)
    private let ended = Atomic<Bool>(false)
    private let behind = Atomic<Bool>(false)
    /// The bytes of the messages that are ordered and have not run.
    let heldBytes = Atomic<Int>(0)
    /// The last snapshot of this session's replica; nil before its first.
    let snapshotBase = Mutex<SnapshotBase?>(nil)
    /// Nil unless the replica is being loaded.
    let loadProgress = Mutex<LoadProgress?>(nil)
    /// True while a loaded replica waits for a further round of its state transfer.
    let awaitsEntries = Atomic(false)
    /// The bytes that the present round has received, and those that it has run.
    let roundWork = Atomic(0)
    /// Nil unless a mirror follows the log.
    package let observer = Mutex<Observer?>(nil)

    /// A receiver of each record that is appended.
    package struct Observer {
        let receive: @Sendable (LogRecord) -> Void

        package init(receive: @escaping @Sendable (LogRecord) -> Void) {
            self.receive = receive
        }
    }

    init(_ log: GroupLog, _ wake: @escaping @Sendable () -> Void) {
        self.log = log
        self.wake = wake
    }

    /// The index up to which the log is durable.
    var persisted: UInt64 { durableIndex.load(ordering: .acquiring) }

    /// The index up to which a durable batch marks the entries.
    var marked: UInt64 { markedIndex.load(ordering: .acquiring) }

    /// The mark for the next batch; nil if the disk has the latest mark.
    var nextMark: LogRecord? {
        let written = writtenIndex.load(ordering: .relaxed)
        return written > marked ? LogRecord(marking: written) : nil
    }

    package var hasEnded: Bool { ended.load(ordering: .relaxed) }

    /// True if other members wait for this disk.
    var isBehind: Bool {
        get { behind.load(ordering: .relaxed) }
        set { behind.store(newValue, ordering: .relaxed) }
    }

    func append(_ record: LogRecord) {
        log.node.append(record, in: self)
        if log.node.fence != nil { observer.withLock { $0?.receive(record) } }
        if !log.node.rules.contains(.persistedBeforePublished) { notePersisted(record.end.index) }
    }

    /// Notes progress of a state transfer, for which the senders may be waiting.
    func noteRoundWork(bytes: Int) {
        roundWork.add(bytes, ordering: .relaxed)
        wake()
    }

    func notePersisted(_ index: UInt64) {
        if durableIndex.max(index, ordering: .releasing).oldValue < index { wake() }
    }

    /// Notes that every holder has the entries up to an index on disk, so that the next batch marks them.
    ///
    /// - Parameter isAwaited: True if entries wait for the mark. A batch is then written even without new entries.
    func noteWritten(_ index: UInt64, isAwaited: Bool) {
        guard index > writtenIndex.load(ordering: .relaxed) else { return }
        writtenIndex.store(index, ordering: .relaxed)
        if isAwaited { log.node.append(LogRecord(marking: index), in: self) }
    }

    /// Notes that the records of a batch are durable, and then wakes the poller once.
    func noteDurable(upTo index: UInt64?, mark: UInt64?) {
        if let mark { markedIndex.store(mark, ordering: .releasing) }
        if let index { durableIndex.max(index, ordering: .releasing) }
        wake()
    }

    /// Blocks until a change and the earlier work of the group are durable.
    ///
    /// - Throws: ``StateInterruption`` if the session has ended.
    func wait(for change: (@Sendable (inout GroupHistory) -> Void)? = nil) throws {
        try log.node.wait(for: change.map { (log.group.name, $0) }, in: self)
        guard !hasEnded else { throw StateInterruption.isNotWanted }
    }

    func end() { ended.store(true, ordering: .relaxed) }
}
