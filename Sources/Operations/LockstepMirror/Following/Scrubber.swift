import Lockstep
import LockstepLog
import Synchronization

/// Reads all files of a mirror from time to time, on a thread of its own, so that damage shows while the primary cluster can repair it.
final class Scrubber: Sendable {
    /// The least pause between two passes. A pause also lasts a hundred times as long as the pass before it.
    private static let pauseMin: Int64 = 10_000_000_000

    private struct State {
        /// The time of the next pass; nil during a pass.
        var dueAt: Int64? = 0
        var damaged: [String: LogError] = [:]
    }

    private let state = Mutex(State())

    /// Begins a pass if one is due, and returns the damage that was found since the last call.
    func tend(_ directory: MirrorDirectory) -> [String: LogError] {
        let (isDue, damaged) = state.withLock { ($0.dueAt ?? .max <= now(), exchange(&$0.damaged, with: [:])) }
        guard isDue else { return damaged }
        state.withLock { $0.dueAt = nil }
        let store = directory.store
        let groups = Array(directory.groups.keys)
        let start = now()
        // If no thread can start, the pass is due again after a pause.
        let thread = try? BlockingThread(name: "lockstep-scrub") { [self] in
            for group in groups {
                do { try Self.read(store.reader(of: group)) } catch {
                    // Another error says nothing about the data, and the next pass reads the group again.
                    if let error = error as? LogError, case .damaged = error {
                        state.withLock { $0.damaged[group] = error }
                    }
                }
            }
            state.withLock { $0.dueAt = now() + max(Self.pauseMin, 100 * (now() - start)) }
        }
        if thread == nil { state.withLock { $0.dueAt = now() + Self.pauseMin } }
        return damaged
    }

    private static func read(_ reader: HistoryReader) throws {
        guard let first = reader.history.snapshots.first else { return }
        for layer in Set(reader.history.snapshots.flatMap(\.layers)) { try reader.verify(layer) }
        try reader.forEachRecord(from: first.position.index) { _ in }
    }
}
