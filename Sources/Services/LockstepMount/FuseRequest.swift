import CLockstepFuse
import Glibc
import Lockstep
import LockstepFiles

/// A request of the kernel, copied out of the memory of libfuse. Files are named by their inode numbers.
enum FuseOperation: Sendable {
    case lookUp(Location)
    case attributes(UInt64)
    /// Root asks whether it may execute a file. The kernel answers this itself if it checks the permissions.
    case mayExecute(UInt64)
    case setAttributes(AttributeChange, file: UInt64, handle: UInt64?)
    case readLink(UInt64)
    case create(Location, NewFile, content: Blob)
    case link(UInt64, as: Location)
    case remove(Location, isDirectory: Bool)
    case move(Location, to: Location, MoveRule)
    case list(UInt64, after: UInt64, bytesMax: Int)
    case usage
    case open(UInt64, user: UInt32, truncates: Bool)
    case createAndOpen(Location, NewFile, isExclusive: Bool, truncates: Bool)
    case read(UInt64, handle: UInt64, offset: Int, count: Int)
    /// Without an offset, the bytes are appended.
    case write(Blob, file: UInt64, handle: UInt64, offset: Int?)
    /// A process closes one of its descriptors.
    case flush(UInt64, handle: UInt64, owner: UInt64)
    /// The last descriptor of an open file is closed.
    case release(UInt64, handle: UInt64)
    case lock(FileLock, file: UInt64, waits: Bool)
    case testLock(FileLock)
}

/// The answer to a request of the kernel.
enum FuseAnswer: Sendable {
    /// An error number, or 0 for success.
    case status(Int32)
    case entry(FileAttributes)
    case attributes(FileAttributes)
    case target([UInt8])
    case entries([DirectoryEntry], bytesMax: Int)
    case usage(FileUsage)
    case opened(handle: UInt64)
    case created(FileAttributes, handle: UInt64)
    case bytes([UInt8])
    case written(Int)
    case conflict(FileLock?)
}

/// A request that libfuse keeps until it is answered. Any thread may answer it, exactly once. This type holds that unsafe reference.
struct FuseRequest: @unchecked Sendable {
    let pointer: fuse_req_t?

    var session: FuseSession { Unmanaged.fromOpaque(libfuse.req_userdata(pointer)!).takeUnretainedValue() }

    /// True if the calling process has received a signal.
    var isInterrupted: Bool { libfuse.req_interrupted(pointer) != 0 }

    /// The calling thread.
    var thread: pid_t { libfuse.req_ctx(pointer)!.pointee.pid }

    /// The user of the calling process.
    var user: UInt32 { libfuse.req_ctx(pointer)!.pointee.uid }

    /// Returns a file with a mode that belongs to the calling process.
    func newFile(_ mode: mode_t) -> NewFile {
        let caller = libfuse.req_ctx(pointer)!.pointee
        return NewFile(mode: mode, user: caller.uid, group: caller.gid)
    }

    /// Answers the request. Returns false if the kernel no longer waits for the answer.
    @discardableResult
    func send(_ answer: FuseAnswer) -> Bool {
        // The kernel may cache only files that never change.
        let (isCached, seconds) = session.isImmutable ? (true, 3600.0) : (false, 0)
        func entry(_ attributes: FileAttributes) -> [fuse_entry_param] {
            [
                fuse_entry_param(
                    ino: attributes.id, generation: 0, attr: stat(attributes), attr_timeout: seconds,
                    entry_timeout: seconds)
            ]
        }
        func file(_ handle: UInt64) -> [fuse_file_info] {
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
            case .attributes(let attributes): libfuse.reply_attr(pointer, [stat(attributes)], seconds)
            case .target(let bytes): libfuse.reply_readlink(pointer, bytes.terminated)
            case .entries(let entries, let bytesMax): send(encode(entries, bytesMax: bytesMax))
            case .usage(let usage): libfuse.reply_statfs(pointer, [statvfs(usage)])
            case .opened(let handle): libfuse.reply_open(pointer, file(handle))
            case .created(let attributes, let handle): libfuse.reply_create(pointer, entry(attributes), file(handle))
            case .bytes(let bytes): send(bytes)
            case .written(let count): libfuse.reply_write(pointer, count)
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
