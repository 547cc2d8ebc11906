import CLockstepFuse
import Dispatch
import Glibc
import Lockstep
import LockstepFiles

private nonisolated(unsafe) let loaded = lockstep_load_fuse()

/// The functions of libfuse. A ``FuseSession`` exists only if they have been loaded.
var libfuse: lockstep_fuse { loaded!.pointee }

/// The reason why a directory cannot be mounted, in sentences.
package struct MountError: Error, CustomStringConvertible {
    package let description: String
    /// True if this host or this process cannot mount any directory.
    package var isUnavailable = false
}

/// A mounted directory, whose requests libfuse reads from the kernel. This type holds the unsafe references to the memory of libfuse.
///
/// A process has one session, which is never freed, because requests may still be answered after the directory has been unmounted.
final class FuseSession: @unchecked Sendable {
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
                    // Another thread may get the signal, so this one looks for its effect now and then.
                    guard poll(&device, 1, 200) > 0 else { continue }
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

    /// Operations that are missing get `ENOSYS`, after which the kernel no longer sends them. That makes `fsync` succeed at once, which
    /// is right because each write is durable when it is answered.
    private static var operations: fuse_lowlevel_ops {
        var all = fuse_lowlevel_ops()
        all.`init` = { _, connection in
            // The kernel must cache nothing, and clears the set-user-ID bit itself when it changes attributes.
            let unwanted =
                FUSE_CAP_WRITEBACK_CACHE | FUSE_CAP_AUTO_INVAL_DATA | FUSE_CAP_HANDLE_KILLPRIV | FUSE_CAP_ASYNC_DIO
            connection?.pointee.want &= ~UInt32(unwanted)
        }
        all.lookup = { pass($0, .lookUp(location($1, $2))) }
        all.getattr = { request, file, _ in pass(request, .attributes(file)) }
        all.access = { request, file, mask in
            guard mask & X_OK != 0 else { return _ = FuseRequest(pointer: request).send(.status(0)) }
            pass(request, .mayExecute(file))
        }
        all.setattr = {
            pass($0, .setAttributes(AttributeChange($2!.pointee, chosen: $3), file: $1, handle: $4?.pointee.fh))
        }
        all.readlink = { pass($0, .readLink($1)) }
        all.mknod = { request, parent, name, mode, _ in
            guard ![S_IFBLK, S_IFCHR].contains(mode & S_IFMT) else {
                return _ = FuseRequest(pointer: request).send(.status(EPERM))
            }
            create(request, location(parent, name), mode: mode)
        }
        all.mkdir = { create($0, location($1, $2), mode: S_IFDIR | $3 & 0o7777) }
        all.symlink = { create($0, location($2, $3), mode: S_IFLNK | 0o777, content: Blob(bytes($1))) }
        all.link = { pass($0, .link($1, as: location($2, $3))) }
        all.unlink = { pass($0, .remove(location($1, $2), isDirectory: false)) }
        all.rmdir = { pass($0, .remove(location($1, $2), isDirectory: true)) }
        all.rename = { request, parent, name, newParent, newName, flags in
            // The flags of `renameat2`.
            let rules: [UInt32: MoveRule] = [0: .replace, 1: .refuse, 2: .exchange]
            guard let rule = rules[flags] else { return _ = FuseRequest(pointer: request).send(.status(EINVAL)) }
            pass(request, .move(location(parent, name), to: location(newParent, newName), rule))
        }
        all.readdir = { request, file, size, offset, _ in
            pass(request, .list(file, after: UInt64(clamping: offset), bytesMax: size))
        }
        all.statfs = { request, _ in pass(request, .usage) }
        all.open = {
            pass($0, .open($1, user: FuseRequest(pointer: $0).user, truncates: $2!.pointee.flags & O_TRUNC != 0))
        }
        all.create = { request, parent, name, mode, file in
            let flags = file!.pointee.flags
            let new = FuseRequest(pointer: request).newFile(mode)
            pass(
                request,
                .createAndOpen(
                    location(parent, name), new, isExclusive: flags & O_EXCL != 0, truncates: flags & O_TRUNC != 0))
        }
        all.read = { pass($0, .read($1, handle: $4!.pointee.fh, offset: $3, count: $2)) }
        all.write = { request, file, bytes, count, offset, open in
            let content = Blob(copying: UnsafeRawBufferPointer(start: bytes, count: count))
            let appends = open!.pointee.flags & O_APPEND != 0
            pass(request, .write(content, file: file, handle: open!.pointee.fh, offset: appends ? nil : offset))
        }
        all.flush = { pass($0, .flush($1, handle: $2!.pointee.fh, owner: $2!.pointee.lock_owner)) }
        all.release = { pass($0, .release($1, handle: $2!.pointee.fh)) }
        all.getlk = { request, _, open, record in pass(request, .testLock(FileLock(record!.pointee, open!.pointee))) }
        all.setlk = { pass($0, .lock(FileLock($3!.pointee, $2!.pointee), file: $1, waits: $4 != 0)) }
        all.flock = { pass($0, .lock(FileLock(wholeFile: $3, $2!.pointee), file: $1, waits: $3 & LOCK_NB == 0)) }
        return all
    }

    fileprivate func take(_ operation: FuseOperation, _ request: FuseRequest) { receive(operation, request) }
}

private func pass(_ pointer: fuse_req_t?, _ operation: FuseOperation) {
    let request = FuseRequest(pointer: pointer)
    request.session.take(operation, request)
}

private func create(_ pointer: fuse_req_t?, _ location: Location, mode: mode_t, content: Blob = Blob()) {
    pass(pointer, .create(location, FuseRequest(pointer: pointer).newFile(mode), content: content))
}

private func bytes(_ text: UnsafePointer<CChar>?) -> [UInt8] {
    Array(UnsafeRawBufferPointer(start: text, count: text.map(strlen) ?? 0))
}

private func location(_ parent: fuse_ino_t, _ name: UnsafePointer<CChar>?) -> Location { Location(parent, bytes(name)) }
