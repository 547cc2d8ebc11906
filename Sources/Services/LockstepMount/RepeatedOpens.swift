import Glibc
import LockstepFiles
import Synchronization

/// The truncating opens of cached files that have got `ESTALE`, and that the kernel therefore repeats once.
///
/// The repeat of an open by name begins with a lookup, which can give the name to a new file. The repeat of an open of
/// `/proc/self/fd/N` has no lookup, and reaches the same file again.
final class RepeatedOpens: Sendable {
    private struct Repeat {
        /// The file's name; nil after its lookup.
        var name: Location?
        let deadline = ContinuousClock.now + RepeatedOpens.lifetime
    }

    /// The time after which a thread counts as killed before its repeat. A later thread with its number must not empty the file.
    private static let lifetime = Duration.seconds(5)

    private let repeats = Mutex<[pid_t: Repeat]>([:])

    /// Returns true if a thread's truncating open is a repeat. Otherwise the open must get `ESTALE`, and its repeat is expected.
    func isRepeat(ofOpen name: Location, by thread: pid_t) -> Bool {
        repeats.withLock { repeats in
            if repeats.removeValue(forKey: thread) != nil { return true }
            repeats = repeats.filter { .now < $0.value.deadline }
            repeats[thread] = Repeat(name: name)
            return false
        }
    }

    /// Returns true, once, if a thread's lookup begins the repeat of a truncating open.
    func beginsRepeat(byLookupOf name: Location, by thread: pid_t) -> Bool {
        repeats.withLock { repeats in
            guard let expected = repeats[thread], expected.name == name, .now < expected.deadline else { return false }
            repeats[thread]?.name = nil
            return true
        }
    }
}
