import CLockstepFuse
import Glibc
import Lockstep
import LockstepFiles

/// A request that libfuse keeps until it is answered. Any thread may answer it, exactly once. This type holds that unsafe reference.
struct FuseRequest: @unchecked Sendable {
    /// The seconds for which the kernel may cache the names and attributes of files that never change. Any long time would do.
    private static let immutableTimeout = 3600.0

    let pointer: fuse_req_t?

    var session: FuseSession { Unmanaged.fromOpaque(libfuse.req_userdata(pointer)!).takeUnretainedValue() }

    /// True if the calling process has received a signal.
    var isInterrupted: Bool { libfuse.req_interrupted(pointer) != 0 }

    /// The calling thread.
    var thread: pid_t { libfuse.req_ctx(pointer)!.pointee.pid }

    /// The user of the calling process.
    var user: UInt32 { libfuse.req_ctx(pointer)!.pointee.uid }

    /// Returns a new file that has a mode, and belongs to the user and the group of the calling process.
    func newFile(_ mode: mode_t) -> NewFile {
        let caller = libfuse.req_ctx(pointer)!.pointee
        return NewFile(mode: mode, user: caller.uid, group: caller.gid)
    }

    /// Answers the request. Returns false if the kernel no longer waits for the answer.
    @discardableResult
    func send(_ answer: FuseAnswer) -> Bool {
        // The kernel may cache only the names and attributes that never change.
        let timeout = session.isImmutable ? Self.immutableTimeout : 0
        // libfuse takes pointers, and Swift passes an array of one element as a pointer to that element.
        func entry(_ attributes: FileAttributes) -> [fuse_entry_param] {
            [
                fuse_entry_param(
                    ino: attributes.id, generation: 0, attr: stat(attributes), attr_timeout: timeout,
                    entry_timeout: timeout)
            ]
        }
        func file(_ handle: UInt64, isCached: Bool = false) -> [fuse_file_info] {
            var file = fuse_file_info()
            file.fh = handle
            file.direct_io = isCached ? 0 : 1
            file.keep_cache = isCached ? 1 : 0
            return [file]
        }
        let result =
            switch answer {
            case .status(let number): libfuse.reply_err(pointer, number)
            case .entry(let attributes): libfuse.reply_entry(pointer, entry(attributes))
            case .attributes(let attributes): libfuse.reply_attr(pointer, [stat(attributes)], timeout)
            case .target(let bytes): libfuse.reply_readlink(pointer, bytes.terminated)
            case .entries(let entries, let bytesMax): send(encode(entries, bytesMax: bytesMax))
            case .usage(let usage): libfuse.reply_statfs(pointer, [statvfs(usage)])
            case .opened(let handle, let isCached): libfuse.reply_open(pointer, file(handle, isCached: isCached))
            case .created(let attributes, let handle): libfuse.reply_create(pointer, entry(attributes), file(handle))
            case .bytes(let bytes): send(bytes)
            case .written(let count): libfuse.reply_write(pointer, count)
            case .offset(let offset): libfuse.reply_lseek(pointer, offset)
            case .conflict(let lock): libfuse.reply_lock(pointer, [flock(lock)])
            }
        return result == 0
    }

    private func send(_ bytes: [UInt8]) -> Int32 {
        bytes.withUnsafeBytes {
            libfuse.reply_buf(pointer, $0.baseAddress?.assumingMemoryBound(to: CChar.self), $0.count)
        }
    }

    /// Returns the first entries that fit, in the kernel's format.
    private func encode(_ entries: [DirectoryEntry], bytesMax: Int) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: bytesMax) { buffer, count in
            for entry in entries where count < bytesMax {
                let free = UnsafeMutableRawPointer(buffer.baseAddress! + count).assumingMemoryBound(to: CChar.self)
                let size = libfuse.add_direntry(
                    pointer, free, bytesMax - count, entry.nameBytes.terminated, [stat(entry.attributes)],
                    off_t(entry.position))
                guard size <= bytesMax - count else { break }
                count += size
            }
        }
    }
}

extension [UInt8] {
    /// The bytes as a string of C.
    fileprivate var terminated: [CChar] { map(CChar.init(truncatingIfNeeded:)) + [0] }
}
