import Glibc
import LockstepConsole

/// A file with one event on each line. It has no buffer, so a kill loses no event. It stays open until the process ends.
struct EventFile: Sendable {
    private let descriptor: Int32

    /// The nanoseconds of `CLOCK_MONOTONIC`, which all network namespaces of a machine share.
    static var time: Int64 {
        var present = timespec()
        clock_gettime(CLOCK_MONOTONIC, &present)
        return Int64(present.tv_sec) * 1_000_000_000 + Int64(present.tv_nsec)
    }

    init(path: String) throws {
        descriptor = Glibc.open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else {
            let reason = String(cString: strerror(errno))
            throw ProgramFailure("\"\(path)\" cannot be opened: \(reason). Give --events a path that can be written.")
        }
    }

    /// Appends a line in one write, so that the lines of several tasks do not mix.
    func append(_ line: String) {
        let bytes = Array("\(line)\n".utf8)
        let written = Glibc.write(descriptor, bytes, bytes.count)
        precondition(written == bytes.count, "An event could not be written, so the checker would miss it.")
    }
}
