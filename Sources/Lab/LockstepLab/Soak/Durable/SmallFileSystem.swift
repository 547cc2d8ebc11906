import Foundation
import LockstepConsole
import LockstepCoreTesting
import LockstepLog
import LockstepProcessCluster

/// A file system in memory that can be filled. It is mounted in the private namespace of a child process, and ends with that.
struct SmallFileSystem {
    private let holder: ChildProcess
    private let disk: LocalDisk

    private static let megabytes = 256
    private static let filler = "filler"

    /// Mounts the file system, and makes `path` a link to it.
    ///
    /// - Throws: `ProgramFailure` with the system's error message if this user may not mount a file system.
    init(at path: String) throws {
        let point = "\(path)-mount"
        let script = """
            mkdir "$0" && mount -t tmpfs -o size=\(Self.megabytes)m tmpfs "$0" && echo mounted && \
            exec tail --pid=$PPID -f /dev/null
            """
        holder = try ChildProcess("/usr/bin/env", ["unshare", "--map-root-user", "--mount", "sh", "-c", script, point])
        disk = LocalDisk("/proc/\(holder.id)/root\(point)")
        var lines: [String] = []
        let deadline = ContinuousClock.now + .seconds(60)
        while !lines.contains("mounted") {
            guard !holder.isAtEnd, .now < deadline else { throw ProgramFailure(lines.first ?? "mount did not answer") }
            ChildProcess.wait(for: [holder], upTo: .milliseconds(100))
            lines += holder.newLines()
        }
        // A link with an absolute target on the way leads out of the namespace, to a disk that must not be filled.
        let size = try FileManager.default.attributesOfFileSystem(forPath: disk.path)[.systemSize] as? NSNumber
        guard size?.intValue == Self.megabytes << 20 else { throw ProgramFailure("\"\(point)\" is behind a link") }
        try FileManager.default.createSymbolicLink(atPath: path, withDestinationPath: disk.path)
    }

    /// Takes all the room that is free.
    func fill() throws {
        let file = try disk.open(Self.filler, forWriting: true, isDirect: false)
        do {
            try [UInt8](repeating: 0, count: 1 << 20).withUnsafeBytes { megabyte in
                for _ in 0..<Self.megabytes { try file.write(megabyte, at: file.size()) }
            }
        } catch LogError.failed(_, _, errno: ENOSPC) {}
    }

    /// Gives back the room that ``fill()`` took.
    func makeRoom() throws { try disk.remove(Self.filler) }
}
