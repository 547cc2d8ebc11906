import Glibc
import Synchronization

/// Records Ctrl-C and similar signals, for a loop that polls them.
package enum Interruption {
    private static let noted = Atomic<Int32>(0)

    /// The signal that came, if one did.
    package static var signal: Int32? {
        let number = noted.load(ordering: .relaxed)
        return number == 0 ? nil : number
    }

    /// Notes SIGINT, SIGTERM and SIGHUP from now on, instead of ending.
    package static func watch() {
        // Initialize the variable here: the handler must not be the first to touch it.
        noted.store(0, ordering: .relaxed)
        for number in [SIGINT, SIGTERM, SIGHUP] {
            _ = Glibc.signal(number) { Interruption.noted.store($0, ordering: .relaxed) }
        }
    }
}
