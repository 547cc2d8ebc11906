import CLockstep
import Glibc

/// A directory of this host.
package struct LocalDisk: Disk {
    package let path: String
    package var blockBytes: Int { BlockBuffer.alignment }
    package var isExposed: Bool { true }

    package var space: (totalBytes: Int, freeBytes: Int)? {
        var system = statvfs()
        // A file system without a limit reports no blocks.
        guard statvfs(path, &system) == 0, system.f_blocks > 0 else { return nil }
        func bytes(_ blocks: fsblkcnt_t) -> Int { min(Int(clamping: blocks &* system.f_frsize), .max / 4) }
        return (bytes(system.f_blocks), bytes(system.f_bavail))
    }

    /// - Parameter path: Absolute, or relative to the present working directory.
    package init(_ path: String) {
        let working = getcwd(nil, 0)
        defer { free(working) }
        self.path = path.hasPrefix("/") ? path : "\(working.map { String(cString: $0) } ?? ".")/\(path)"
    }

    package func lock() throws(LogError) -> any Sendable {
        try create()
        let directory = try LocalFile(path, O_RDONLY | O_DIRECTORY)
        guard flock(directory.descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw errno == EWOULDBLOCK ? .locked(path) : .failed("lock", path, errno: errno)
        }
        try attempt("write to", path) { access(path, W_OK) }
        return directory
    }

    private func create() throws(LogError) {
        guard access(path, F_OK) != 0, path != "/" else { return }
        let parent = LocalDisk("/" + path.split(separator: "/").dropLast().joined(separator: "/"))
        try parent.create()
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw .failed("create", path, errno: errno) }
        try parent.sync()
    }

    package func list() throws(LogError) -> [String] {
        guard let directory = opendir(path) else { throw .failed("list", path, errno: errno) }
        defer { closedir(directory) }
        var names: [String] = []
        while let name = readdir(directory)?.pointer(to: \.d_name) {
            names.append(String(cString: UnsafeRawPointer(name).assumingMemoryBound(to: CChar.self)))
        }
        return names.filter { $0 != "." && $0 != ".." }.sorted()
    }

    package func open(_ name: String, forWriting: Bool, isDirect: Bool) throws(LogError) -> any DiskFile {
        let file = try LocalFile("\(path)/\(name)", forWriting ? O_RDWR | O_CREAT : O_RDONLY)
        if !isDirect || lockstep_bypass_cache(file.descriptor) != 0, !forWriting {
            // After a failed sync the cache holds bytes that the disk lacks.
            posix_fadvise(file.descriptor, 0, 0, POSIX_FADV_DONTNEED)
        }
        return file
    }

    package func remove(_ name: String) throws(LogError) {
        try attempt("remove", "\(path)/\(name)") { unlink("\(path)/\(name)") }
    }

    package func sync() throws(LogError) {
        let directory = try LocalFile(path, O_RDONLY | O_DIRECTORY)
        defer { withExtendedLifetime(directory) {} }
        try attempt("sync", path) { fsync(directory.descriptor) }
    }

    /// The beginning of the name of a folder that no start needs.
    package static let scratchPrefix = "scratch-"

    /// Removes this directory and the files in it.
    package func removeAll() throws(LogError) {
        for name in try list() { try remove(name) }
        try attempt("remove", path) { rmdir(path) }
    }

    /// Removes the scratch folders of former nodes from a directory that this node has locked.
    package func removeScratchFolders() throws(LogError) {
        for name in try list() where name.hasPrefix(Self.scratchPrefix) {
            // A former node of this process may be removing the same folder.
            try? LocalDisk("\(path)/\(name)").removeAll()
        }
    }

    /// Makes a hard link to a file.
    package func link(_ name: String, to target: String) throws(LogError) {
        try attempt("make a hard link to", "\(path)/\(name)") { Glibc.link("\(path)/\(name)", target) }
    }

    /// Returns true if a file and another path are links to the same contents.
    package func isLink(_ name: String, to other: String) -> Bool {
        var one = stat()
        var two = stat()
        guard stat("\(path)/\(name)", &one) == 0, stat(other, &two) == 0 else { return false }
        return (one.st_dev, one.st_ino) == (two.st_dev, two.st_ino)
    }

    package func directory(at path: String) -> any Disk { LocalDisk(path) }
}

private final class LocalFile: DiskFile {
    let path: String
    let descriptor: Int32
    private let identity: (device: UInt64, inode: UInt64)

    init(_ path: String, _ flags: Int32) throws(LogError) {
        let descriptor = open(path, flags | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw errno == ENOENT && flags == O_RDONLY
                ? .damaged(path, "it is missing") : .failed("open", path, errno: errno)
        }
        var status = stat()
        fstat(descriptor, &status)
        self.path = path
        self.descriptor = descriptor
        identity = (UInt64(status.st_dev), UInt64(status.st_ino))
    }

    deinit { close(descriptor) }

    var isInPlace: Bool {
        var device: UInt64 = 0
        var inode: UInt64 = 0
        let error = -lockstep_file_identity(path, &device, &inode)
        // Any other error, such as a lack of memory, says nothing about the file.
        guard error == 0 else { return error != ENOENT && error != ENOTDIR }
        return (device, inode) == identity
    }

    func size() throws(LogError) -> Int { try access("read") { lseek(descriptor, 0, SEEK_END) } }

    func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int) throws(LogError) -> Int {
        try access("read") { pread(descriptor, bytes.baseAddress, bytes.count, offset) }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(LogError) {
        var done = 0
        while let start = bytes.baseAddress, done < bytes.count {
            done += try access("write to") { pwrite(descriptor, start + done, bytes.count - done, offset + done) }
        }
    }

    /// Makes a system call on the file, through the cache from now on if direct access is refused. An overlay on tmpfs accepts the flag, and
    /// then refuses every call, also a seek or a sync.
    @discardableResult
    private func access(_ action: String, _ call: () -> Int) throws(LogError) -> Int {
        try attempt(action, path) {
            let count = call()
            guard count < 0, errno == EINVAL, lockstep_use_cache(descriptor) == 0 else { return count }
            // After a failed sync the cache holds bytes that the disk lacks.
            posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
            return call()
        }
    }

    func allocate(bytes: Int) -> Bool { posix_fallocate(descriptor, 0, bytes) == 0 }

    func startWriteback() throws(LogError) {
        switch -lockstep_start_writeback(descriptor) {
        case 0: break
        // Some sandboxes lack the call, or forbid it.
        case ENOSYS, EPERM, EINTR: try sync()
        case let error: throw .failed("write to", path, errno: error)
        }
    }

    func sync() throws(LogError) { try access("sync") { Int(fdatasync(descriptor)) } }
}

/// Makes a system call, again if a signal interrupts it.
@discardableResult
private func attempt<Value: SignedInteger>(_ action: String, _ path: String, _ call: () -> Value) throws(LogError)
    -> Value
{
    while true {
        let value = call()
        if value >= 0 { return value }
        guard errno == EINTR else { throw .failed(action, path, errno: errno) }
    }
}
