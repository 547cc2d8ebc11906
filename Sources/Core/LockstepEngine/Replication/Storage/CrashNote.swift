import CLockstep
import LockstepLog
import LockstepProtocol

/// The file in which a crashing process names the entry that it ran. A process that is killed writes none.
package final class CrashNote: Sendable {
    package let path: String
    private let name: String
    private let disk: any Disk
    private let build: UInt64

    /// Returns nil for a simulated disk.
    ///
    /// - Parameter subject: The name of a group, or the subject of some of its effects.
    package init?(of subject: String, on disk: any Disk, build: UInt64 = 0) {
        guard disk is LocalDisk else { return nil }
        name = "crash-\(String(StableHash.of(subject), radix: 16))"
        path = "\(disk.path)/\(name)"
        self.disk = disk
        self.build = build
    }

    /// Runs entries of a term. A crash of this thread notes the one that was marked last.
    func watch(term: UInt64, _ body: () -> Void) {
        path.withCString { path in
            lockstep_crash_begin(path, build, term)
            body()
            lockstep_crash_end()
        }
    }

    /// Marks the entry that runs next, or none, inside ``watch(term:_:)``.
    func mark(_ index: UInt64?) { lockstep_crash_mark(index ?? 0) }

    /// Returns the noted entry; nil if there is no whole note. It blocks.
    func read() -> (entry: LogEntryID, isOfThisBuild: Bool)? {
        var note = lockstep_crash_note()
        let count = withUnsafeMutableBytes(of: &note) {
            // Usually there is no note. An unreadable note lets the entry run again, which loses nothing.
            try? disk.open(name, forWriting: false, isDirect: false).read(into: $0, at: 0)
        }
        guard count == MemoryLayout.size(ofValue: note) else { return nil }
        return (LogEntryID(term: note.term, index: note.index, call: note.call), note.build == build)
    }

    // Usually there is no note. A note that stays is ignored once the entry is skipped or in a snapshot.
    package func remove() { try? disk.remove(name) }
}
