import CLockstepFuse
import Dispatch
import Glibc
import Lockstep
import LockstepFiles

private nonisolated(unsafe) let loaded = lockstep_load_fuse()

/// The functions of libfuse. A ``FuseSession`` exists only if they have been loaded.
var libfuse: lockstep_fuse { loaded!.pointee }

/// A mounted directory, whose requests libfuse reads from the kernel. This type holds the unsafe references to the memory of libfuse.
///
/// A process has one session, which is never freed, because requests may still be answered after the directory has been unmounted.
final class FuseSession: @unchecked Sendable {
    /// The longest wait for a request. Another thread may get the signal that ends the session, which does not end the wait.
    private static let pollMilliseconds: Int32 = 200
    /// The value of `SEEK_DATA`, which Glibc's module does not export.
    private static let seekData: Int32 = 3
    /// The meaning of the flags of `renameat2`, for those flags that are supported.
    private static let moveRules: [UInt32: MoveRule] = [
        0: .replace,
        1 << 0: .refuse,  // RENAME_NOREPLACE
        1 << 1: .exchange,  // RENAME_EXCHANGE
    ]

    /// True if the files never change, so that the kernel may cache them.
    let isImmutable: Bool
    private let receive: @Sendable (FuseOperation, FuseRequest) -> Void
    private var session: OpaquePointer?

    /// Mounts a directory with the options of `mount.fuse3`. `receive` must not block, and must see to it that each request is answered.
    init(
        at directory: String, options: [String], isImmutable: Bool,
        receive: @escaping @Sendable (FuseOperation, FuseRequest) -> Void
    ) throws(MountError) {
        self.isImmutable = isImmutable
        self.receive = receive
        guard loaded != nil else {
            throw MountError(description: "libfuse3 is not installed. Install the package fuse3.", isUnavailable: true)
        }
        var words = ["lockstep", "-o", options.joined(separator: ",")].map { (word: String) in strdup(word) }
        defer { for word in words { free(word) } }
        session = words.withUnsafeMutableBufferPointer { words in
            var arguments = fuse_args(argc: Int32(words.count), argv: words.baseAddress, allocated: 0)
            defer { libfuse.opt_free_args(&arguments) }
            return libfuse.session_new(
                &arguments, [Self.operations], MemoryLayout<fuse_lowlevel_ops>.size,
                Unmanaged.passRetained(self).toOpaque())
        }
        guard session != nil, libfuse.set_signal_handlers(session) == 0, libfuse.session_mount(session, directory) == 0
        else {
            throw MountError(
                description:
                    "\"\(directory)\" cannot be mounted, for the reason above. Fix that, and start the mount again.",
                isUnavailable: true)
        }
    }

    /// Receives requests until the directory is unmounted, or the process gets SIGINT, SIGTERM or SIGHUP.
    func run() async {
        await withCheckedContinuation { continuation in
            DispatchQueue(label: "fuse").async { [self] in
                var buffer = fuse_buf()
                var device = pollfd(fd: libfuse.session_fd(session), events: Int16(POLLIN), revents: 0)
                _ = fcntl(device.fd, F_SETFL, fcntl(device.fd, F_GETFL) | O_NONBLOCK)
                while libfuse.session_exited(session) == 0 {
                    guard poll(&device, 1, Self.pollMilliseconds) > 0 else { continue }
                    let count = libfuse.session_receive_buf(session, &buffer)
                    if count > 0 {
                        libfuse.session_process_buf(session, &buffer)
                    } else if count != -EAGAIN, count != -EINTR {
                        break
                    }
                }
                continuation.resume()
            }
        }
    }

    /// Drops the cached pages of a file. It blocks until the mount has answered the pending reads of that file.
    func dropPages(of file: UInt64) { _ = libfuse.lowlevel_notify_inval_inode(session, file, 0, 0) }

    func unmount() { libfuse.session_unmount(session) }

    /// Returns true if another process serves files at a directory.
    static func isMounted(at directory: String) -> Bool {
        guard let path = realpath(directory, nil) else { return false }
        defer { free(path) }
        guard let table = setmntent("/proc/self/mounts", "re") else { return false }
        defer { endmntent(table) }
        while let entry = getmntent(table)?.pointee {
            if strcmp(entry.mnt_dir, path) == 0, strcmp(entry.mnt_type, "fuse.lockstep") == 0 { return true }
        }
        return false
    }

    // MARK: - Operations

    /// The callbacks of libfuse. Their parameters have the names that `fuse_lowlevel.h` gives them; `fi` is the open file.
    ///
    /// Operations that are missing get `ENOSYS`, after which the kernel no longer sends them. That makes `fsync` succeed at once, which
    /// is right because each write is durable when it is answered.
    private static var operations: fuse_lowlevel_ops {
        var operations = fuse_lowlevel_ops()
        operations.`init` = { _, conn in
            // With `FUSE_CAP_AUTO_INVAL_DATA`, which stays on, the kernel asks for the attributes before each read of cached pages.
            // The kernel must delay no write, and clears the set-user-ID bit itself when it changes attributes.
            let unwanted =
                FUSE_CAP_WRITEBACK_CACHE | FUSE_CAP_HANDLE_KILLPRIV | FUSE_CAP_ASYNC_DIO
            conn?.pointee.want &= ~UInt32(unwanted)
        }
        addAttributeOperations(to: &operations)
        addNameOperations(to: &operations)
        addFileOperations(to: &operations)
        addLockOperations(to: &operations)
        return operations
    }

    private static func addAttributeOperations(to operations: inout fuse_lowlevel_ops) {
        operations.lookup = { req, parent, name in
            pass(req, .lookUp(location(parent, name), thread: FuseRequest(pointer: req).thread))
        }
        operations.getattr = { req, ino, fi in pass(req, .attributes(ino, handle: fi?.pointee.fh)) }
        operations.access = { req, ino, mask in
            guard mask & X_OK != 0 else { return answer(req, status: 0) }
            pass(req, .mayExecute(ino))
        }
        operations.setattr = { req, ino, attr, toSet, fi in
            pass(req, .setAttributes(AttributeChange(attr!.pointee, toSet: toSet), file: ino, handle: fi?.pointee.fh))
        }
        operations.readlink = { req, ino in pass(req, .readLink(ino)) }
        operations.statfs = { req, _ in pass(req, .usage) }
    }

    private static func addNameOperations(to operations: inout fuse_lowlevel_ops) {
        operations.mknod = { req, parent, name, mode, _ in
            let isDevice = mode & S_IFMT == S_IFBLK || mode & S_IFMT == S_IFCHR
            guard !isDevice else { return answer(req, status: EPERM) }
            create(req, location(parent, name), mode: mode)
        }
        operations.mkdir = { req, parent, name, mode in
            create(req, location(parent, name), mode: S_IFDIR | (mode & 0o7777))
        }
        operations.symlink = { req, link, parent, name in
            create(req, location(parent, name), mode: S_IFLNK | 0o777, content: Blob(bytes(link)))
        }
        operations.link = { req, ino, newParent, newName in pass(req, .link(ino, as: location(newParent, newName))) }
        operations.unlink = { req, parent, name in pass(req, .remove(location(parent, name), isDirectory: false)) }
        operations.rmdir = { req, parent, name in pass(req, .remove(location(parent, name), isDirectory: true)) }
        operations.rename = { req, parent, name, newParent, newName, flags in
            guard let rule = FuseSession.moveRules[flags] else { return answer(req, status: EINVAL) }
            pass(req, .move(location(parent, name), to: location(newParent, newName), rule))
        }
        operations.readdir = { req, ino, size, off, _ in
            pass(req, .list(ino, after: UInt64(clamping: off), bytesMax: size))
        }
    }

    private static func addFileOperations(to operations: inout fuse_lowlevel_ops) {
        operations.open = { req, ino, fi in
            let flags = fi!.pointee.flags
            let user = FuseRequest(pointer: req).user
            pass(
                req,
                .open(
                    ino, user: user, thread: FuseRequest(pointer: req).thread, truncates: flags & O_TRUNC != 0,
                    isReadOnly: flags & O_ACCMODE == O_RDONLY))
        }
        operations.create = { req, parent, name, mode, fi in
            let new = FuseRequest(pointer: req).newFile(mode)
            let isExclusive = fi!.pointee.flags & O_EXCL != 0
            let truncates = fi!.pointee.flags & O_TRUNC != 0
            pass(req, .createAndOpen(location(parent, name), new, isExclusive: isExclusive, truncates: truncates))
        }
        operations.read = { req, ino, size, off, fi in
            // Only a read that goes straight to a process names that process as an owner of locks.
            let fillsPages = fi!.pointee.lock_owner == 0
            pass(req, .read(ino, handle: fi!.pointee.fh, offset: off, count: size, fillsPages: fillsPages))
        }
        operations.write = { req, ino, buf, size, off, fi in
            let content = Blob(copying: UnsafeRawBufferPointer(start: buf, count: size))
            // Only the tree knows the end of the file, because another mount may have appended.
            let appends = fi!.pointee.flags & O_APPEND != 0
            pass(req, .write(content, file: ino, handle: fi!.pointee.fh, offset: appends ? nil : off))
        }
        // Without this operation, the kernel would copy from its page cache, which may have old bytes.
        operations.copy_file_range = { req, inoIn, offIn, fiIn, inoOut, offOut, fiOut, len, _ in
            let source = FuseOperation.Place(file: inoIn, handle: fiIn!.pointee.fh, offset: offIn)
            let destination = FuseOperation.Place(file: inoOut, handle: fiOut!.pointee.fh, offset: offOut)
            pass(req, .copy(from: source, to: destination, count: len))
        }
        operations.lseek = { req, ino, off, whence, _ in
            pass(req, .seek(ino, offset: off, findsData: whence == FuseSession.seekData))
        }
        operations.flush = { req, ino, fi in
            pass(req, .flush(ino, owner: fi!.pointee.lock_owner))
        }
        operations.release = { req, ino, fi in pass(req, .release(ino, handle: fi!.pointee.fh)) }
    }

    private static func addLockOperations(to operations: inout fuse_lowlevel_ops) {
        operations.getlk = { req, ino, fi, lock in pass(req, .testLock(FileLock(lock!.pointee, fi!.pointee), file: ino))
        }
        operations.setlk = { req, ino, fi, lock, sleep in
            pass(req, .lock(FileLock(lock!.pointee, fi!.pointee), file: ino, waits: sleep != 0))
        }
        operations.flock = { req, ino, fi, op in
            pass(req, .lock(FileLock(wholeFile: op, fi!.pointee), file: ino, waits: op & LOCK_NB == 0))
        }
    }

    fileprivate func take(_ operation: FuseOperation, _ request: FuseRequest) { receive(operation, request) }
}

// A callback of C cannot capture a value, so its helpers are global functions.

/// Passes a request to the mount, which answers it.
private func pass(_ pointer: fuse_req_t?, _ operation: FuseOperation) {
    let request = FuseRequest(pointer: pointer)
    request.session.take(operation, request)
}

/// Answers a request at once, with an error number or 0.
private func answer(_ pointer: fuse_req_t?, status: Int32) { FuseRequest(pointer: pointer).send(.status(status)) }

private func create(_ pointer: fuse_req_t?, _ location: Location, mode: mode_t, content: Blob = Blob()) {
    pass(pointer, .create(location, FuseRequest(pointer: pointer).newFile(mode), content: content))
}

private func bytes(_ text: UnsafePointer<CChar>?) -> [UInt8] {
    Array(UnsafeRawBufferPointer(start: text, count: text.map(strlen) ?? 0))
}

private func location(_ parent: fuse_ino_t, _ name: UnsafePointer<CChar>?) -> Location { Location(parent, bytes(name)) }
