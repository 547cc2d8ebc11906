import Glibc
import LockstepLog

/// A simulated directory as one process uses it.
///
/// `@unchecked Sendable`: the threads of a simulation run one at a time.
package struct SimulatedDisk: Disk, @unchecked Sendable {
    private let directory: SimulatedDirectory
    private let siblings: [SimulatedDirectory]
    private let process: Process

    /// A process as its disks see it.
    package final class Process: @unchecked Sendable {
        /// False once the process is killed: its locks are free, and its accesses fail without an effect.
        package private(set) var isAlive = true
        /// Runs before each access. It may block, and may kill the process.
        package var willAccess: ((_ isSync: Bool) -> Void)?
        /// True if no file can grow.
        var isFull = false
        /// True if the next sync of a file fails, and loses any part of its writes.
        var failsSync = false

        package init() {}

        package func kill() {
            isAlive = false
            willAccess = nil
        }
    }

    final class Lock: Sendable {
        let process: Process

        init(_ process: Process) { self.process = process }
    }

    /// - Parameter siblings: The directories of the same host.
    package init(_ directory: SimulatedDirectory, siblings: [SimulatedDirectory] = [], in process: Process = Process())
    {
        self.directory = directory
        self.siblings = siblings
        self.process = process
    }

    package var path: String { directory.path }
    package var blockBytes: Int { SimulatedDirectory.blockBytes }

    private func access(isSync: Bool = false) throws(LogError) {
        if let willAccess = process.willAccess { willAccess(isSync) }
        guard process.isAlive else { throw .failed("use", path, errno: ESRCH) }
    }

    package func lock() throws(LogError) -> any Sendable {
        try access()
        guard !directory.isLocked else { throw .locked(path) }
        let lock = Lock(process)
        directory.lock = lock
        return lock
    }

    package func list() throws(LogError) -> [String] {
        try access()
        return directory.files.keys.sorted()
    }

    package func open(_ name: String, forWriting: Bool, isDirect: Bool) throws(LogError) -> any DiskFile {
        try access()
        if forWriting, directory.files[name] == nil { directory.files[name] = SimulatedDirectory.File() }
        guard let file = directory.files[name] else { throw .damaged("\(path)/\(name)", "it is missing") }
        return OpenFile(disk: self, file: file, path: "\(path)/\(name)", unit: isDirect ? blockBytes : 1)
    }

    package func remove(_ name: String) throws(LogError) {
        try access()
        guard directory.files.removeValue(forKey: name) != nil else {
            throw .failed("remove", "\(path)/\(name)", errno: ENOENT)
        }
    }

    package func sync() throws(LogError) {
        try access(isSync: true)
        directory.syncNames()
    }

    package func directory(at path: String) -> any Disk {
        let other = siblings.first { $0.path == path } ?? SimulatedDirectory(path, random: directory.random)
        return SimulatedDisk(other, siblings: siblings, in: process)
    }

    private struct OpenFile: DiskFile, @unchecked Sendable {
        let disk: SimulatedDisk
        let file: SimulatedDirectory.File
        let path: String
        /// The number of bytes of which each write must be a multiple.
        let unit: Int

        private var random: SharedRandom { disk.directory.random }

        func size() -> Int { file.bytes.count }

        func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int) throws(LogError) -> Int {
            try disk.access()
            var count = min(bytes.count, file.bytes.count - offset)
            guard count > 0 else { return 0 }
            if count > unit, random.oneIn(8) { count = random.pick(1...count / unit) * unit }
            let blocks = offset / disk.blockBytes...(offset + count - 1) / disk.blockBytes
            guard !file.unreadable.contains(where: blocks.contains) else { throw .failed("read", path, errno: EIO) }
            file.bytes[offset..<offset + count].withUnsafeBytes { bytes.copyMemory(from: $0) }
            return count
        }

        /// Writes in two accesses, so that a process can die between them.
        func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(LogError) {
            guard offset % unit == 0, bytes.count % unit == 0 else { throw .failed("write to", path, errno: EINVAL) }
            let half = bytes.count / 2 / unit * unit
            for part in [bytes[..<half], bytes[half...]] {
                try disk.access()
                if disk.process.isFull, offset + part.endIndex > size() {
                    throw .failed("write to", path, errno: ENOSPC)
                }
                file.write(part, at: offset + part.startIndex)
            }
        }

        func sync() throws(LogError) {
            try disk.access(isSync: true)
            guard disk.process.failsSync else { return file.sync() }
            disk.process.failsSync = false
            file.tear(random)
            throw .failed("sync", path, errno: EIO)
        }
    }
}
