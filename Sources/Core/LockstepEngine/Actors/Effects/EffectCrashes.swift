import Dispatch
import LockstepLog
import LockstepProtocol

/// Keeps a node from performing an effect again whose closure has crashed this build.
///
/// A pending effect outlives the process. So a closure that traps would otherwise end each member that takes over, after every restart.
package struct EffectCrashes: Sendable {
    private let group: GroupID
    private let disk: any Disk
    private let build: UInt64

    /// - Parameter disk: The node's data directory, which keeps the notes of the crashes.
    package init(of group: GroupID, on disk: any Disk, build: UInt64) {
        self.group = group
        self.disk = disk
        self.build = build
    }

    /// Runs the closure of an attempt, unless this build has crashed in an effect of the same subject.
    func watch(_ attempt: EffectSchedule.Attempt, _ perform: @Sendable () async throws -> Void) async throws {
        guard let note = CrashNote(of: "\(group) effect \(attempt.subject)", on: disk, build: build) else {
            return try await perform()
        }
        if let crash = note.read() {
            guard !crash.isOfThisBuild else { throw Self.refusal(notedAt: note.path) }
            note.remove()
        }
        try await withTaskExecutorPreference(WatchedExecutor(note, version: attempt.place.version), operation: perform)
    }

    private static func refusal(notedAt path: String) -> LockstepError {
        LockstepError(
            .replicaCrashed,
            """
            The effect was not performed, because its closure has crashed this node in an equal effect, or in an effect of the same key \
            and case. Start a release that fixes the closure. To try again with this release, delete "\(path)".
            """)
    }
}

/// Runs a task and its child tasks on the global threads, and writes a note if that code crashes.
private final class WatchedExecutor: TaskExecutor {
    private let note: CrashNote
    /// The version of the update that has requested the effect.
    private let version: UInt64

    init(_ note: CrashNote, version: UInt64) {
        self.note = note
        self.version = version
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        DispatchQueue.global().async { [self] in
            note.watch(term: 0) {
                note.mark(version)
                job.runSynchronously(on: asUnownedTaskExecutor())
            }
        }
    }
}
