import CLockstepFuse
import Glibc
import Lockstep
import LockstepFiles

// The conversions between the types of the kernel and those of the tree.

private let second: Int64 = 1_000_000_000

extension timespec {
    init(_ time: Timestamp) {
        let (seconds, rest) = time.nanoseconds.quotientAndRemainder(dividingBy: second)
        self.init(tv_sec: Int(rest < 0 ? seconds - 1 : seconds), tv_nsec: Int(rest < 0 ? rest + second : rest))
    }
}

extension Timestamp {
    /// Creates the nearest time that a timestamp can hold, which is from the year 1677 to 2262.
    init(_ time: timespec) {
        self.init(nanoseconds: Int64(clamping: Int128(time.tv_sec) * Int128(second) + Int128(time.tv_nsec)))
    }
}

extension stat {
    init(_ file: FileAttributes) {
        self.init()
        (st_ino, st_mode, st_nlink, st_uid, st_gid) = (
            UInt(file.id), file.mode, nlink_t(clamping: file.linkCount), file.user, file.group
        )
        // Programs choose their buffers by the block size, and each read or write is a call of the cluster.
        st_size = file.size
        st_blocks = (file.storedBytes + 511) / 512
        st_blksize = 128 << 10
        (st_atim, st_mtim, st_ctim) = (timespec(file.accessed), timespec(file.modified), timespec(file.changed))
    }
}

extension statvfs {
    init(_ usage: FileUsage) {
        self.init()
        let free = UInt(max(0, usage.capacity - usage.usedBytes))
        let block = UInt(4096)
        f_bsize = block
        f_frsize = block
        f_namemax = 255
        f_blocks = UInt(usage.capacity) / block
        f_bfree = free / block
        f_bavail = free / block
        f_ffree = free / UInt(FileUsage.bytesPerName)
        f_files = UInt(usage.fileCount) + f_ffree
        f_favail = f_ffree
    }
}

extension flock {
    init(_ lock: FileLock?) {
        self.init()
        l_type = Int16(lock.map { $0.mode == .shared ? F_RDLCK : F_WRLCK } ?? F_UNLCK)
        guard let lock else { return }
        (l_start, l_len, l_pid) = (
            off_t(lock.first), lock.last == .max ? 0 : off_t(lock.last - lock.first + 1), lock.process
        )
    }
}

extension FileLock {
    init(_ record: flock, _ file: fuse_file_info) {
        let mode: Mode = record.l_type == F_UNLCK ? .unlocked : record.l_type == F_RDLCK ? .shared : .exclusive
        self.init(
            handle: file.fh, owner: file.lock_owner, mode, first: Int64(record.l_start),
            last: record.l_len == 0 ? .max : Int64(record.l_start + (record.l_len - 1)), process: record.l_pid)
    }

    /// Creates the request of an operation of `flock`.
    init(wholeFile operation: Int32, _ file: fuse_file_info) {
        let mode: Mode = operation & LOCK_UN != 0 ? .unlocked : operation & LOCK_SH != 0 ? .shared : .exclusive
        self.init(handle: file.fh, owner: file.lock_owner, isWholeFile: true, mode)
    }
}

extension AttributeChange {
    /// Creates the change of those attributes whose bits are set in `chosen`.
    init(_ values: stat, chosen: Int32) {
        func take<Value>(_ value: Value, if bit: Int32) -> Value? { chosen & bit == 0 ? nil : value }
        self.init(size: take(values.st_size, if: FUSE_SET_ATTR_SIZE))
        permissions = take(values.st_mode, if: FUSE_SET_ATTR_MODE)
        (user, group) = (take(values.st_uid, if: FUSE_SET_ATTR_UID), take(values.st_gid, if: FUSE_SET_ATTR_GID))
        accessed =
            take(.now, if: FUSE_SET_ATTR_ATIME_NOW) ?? take(.at(Timestamp(values.st_atim)), if: FUSE_SET_ATTR_ATIME)
        modified =
            take(.now, if: FUSE_SET_ATTR_MTIME_NOW) ?? take(.at(Timestamp(values.st_mtim)), if: FUSE_SET_ATTR_MTIME)
    }
}

extension FileError.Code {
    var errorNumber: Int32 {
        switch self {
        case .notFound: ENOENT
        case .exists: EEXIST
        case .notDirectory: ENOTDIR
        case .isDirectory: EISDIR
        case .notEmpty: ENOTEMPTY
        case .nameTooLong: ENAMETOOLONG
        case .tooManyLinks: ELOOP
        case .leavesTree: EXDEV
        case .invalid: EINVAL
        case .full: ENOSPC
        case .tooLarge: EFBIG
        case .tooManyOpenFiles: ENFILE
        case .tooManyLocks: ENOLCK
        case .stale: ESTALE
        }
    }
}
