import Lockstep
import LockstepLog
import Synchronization

/// Reads all files of a mirror from time to time, on a thread of its own. So damage shows while the primary cluster can
/// still repair it, and not only at a promotion.
final class Scrubber: Sendable {
    /// The least pause between two passes, in nanoseconds, so that a small directory is not read all the time.
    private static let pauseMin: Int64 = 10_000_000_000
    /// The length of a pause as a multiple of the pass before it, so that scrubbing takes 1 % of the disk's time at most.
    private static let pausePerPass: Int64 = 100

    private enum Activity {
        case pausing(until: Int64)
        case reading
    }

    private let activity = Mutex(Activity.pausing(until: 0))
    private let damage = Mutex<[String: LogError]>([:])

    /// Returns the damage that was found since the last call, by group.
    func takeDamage() -> [String: LogError] { damage.withLock { exchange(&$0, with: [:]) } }

    /// Starts a thread that reads all groups of a directory, unless a pass is under way or has ended recently.
    func startPassIfDue(over directory: MirrorDirectory, at time: Int64) {
        guard case .pausing(let end) = activity.withLock(\.self), time >= end else { return }
        activity.withLock { $0 = .reading }
        let store = directory.store
        let groups = Array(directory.groups.keys)
        do {
            _ = try BlockingThread(name: "lockstep-scrub") { [self] in pass(over: groups, in: store) }
        } catch {
            // The process may have room for a thread again after a pause.
            activity.withLock { $0 = .pausing(until: time + Self.pauseMin) }
        }
    }

    private func pass(over groups: [String], in store: LogStore) {
        let start = now()
        for group in groups {
            do {
                try Self.read(store.reader(of: group))
            } catch {
                // Any other error says nothing about the data, and the next pass reads the group again.
                guard let error = error as? LogError, case .damaged = error else { continue }
                damage.withLock { $0[group] = error }
            }
        }
        let end = now()
        let pause = max(Self.pauseMin, Self.pausePerPass * (end - start))
        activity.withLock { $0 = .pausing(until: end + pause) }
    }

    /// Reads every snapshot and every record of a group, which checks their checksums.
    private static func read(_ reader: HistoryReader) throws {
        guard let first = reader.history.snapshots.first else { return }
        for layer in Set(reader.history.snapshots.flatMap(\.layers)) {
            try reader.verify(layer)
        }
        for file in Set(reader.history.snapshots.flatMap(\.databaseFiles)) { try reader.verify(file) }
        try reader.forEachRecord(from: first.position.index) { _ in }
    }
}
