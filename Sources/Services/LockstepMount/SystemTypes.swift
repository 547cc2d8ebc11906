import CLockstepFuse
import Glibc
import Lockstep
import LockstepFiles

// The conversions between the types of the kernel and those of the tree.

private let nanosecondsPerSecond: Int64 = 1_000_000_000

extension timespec {
    init(_ time: Timestamp) {
        let (seconds, rest) = time.nanoseconds.quotientAndRemainder(dividingBy: nanosecondsPerSecond)
        if rest < 0 {
            // `tv_nsec` is never negative, not even before 1970.
            self.init(tv_sec: Int(seconds - 1), tv_nsec: Int(rest + nanosecondsPerSecond))
        } else {
            self.init(tv_sec: Int(seconds), tv_nsec: Int(rest))
        }
    }
}

extension Timestamp {
    /// Creates the nearest time that a timestamp can hold, which is from the year 1677 to 2262.
    init(_ time: timespec) {
        self.init(
            nanoseconds: Int64(clamping: Int128(time.tv_sec) * Int128(nanosecondsPerSecond) + Int128(time.tv_nsec)))
    }
}

extension stat {
    /// The unit of `st_blocks`, which is the same in all file systems.
    private static let sectorBytes = 512

    init(_ file: FileAttributes) {
        self.init()
        st_ino = UInt(file.id)
        st_mode = file.mode
        st_nlink = nlink_t(clamping: file.linkCount)
        st_uid = file.user
        st_gid = file.group
        st_size = file.size
        st_blocks = (file.storedBytes + Self.sectorBytes - 1) / Self.sectorBytes
        // Programs choose their buffers by this size, and each read or write is a call of the cluster.
        st_blksize = 128 << 10
        st_atim = timespec(file.accessed)
        st_mtim = timespec(file.modified)
        st_ctim = timespec(file.changed)
    }
}

extension statvfs {
    init(_ usage: FileUsage) {
        self.init()
        let free = UInt(max(0, usage.capacity - usage.usedBytes))
        // The tree counts bytes, so this is only the unit in which `df` gets the sizes.
        let block = UInt(4096)
        f_bsize = block
        f_frsize = block
        f_namemax = UInt(NAME_MAX)
        f_blocks = UInt(usage.capacity) / block
        f_bfree = free / block
        f_bavail = free / block
        f_ffree = free / UInt(FileUsage.bytesPerName)
        f_files = UInt(usage.fileCount) + f_ffree
        f_favail = f_ffree
    }
}

extension flock {
    /// Creates the answer to `F_GETLK`: the lock that stands in the way, or `F_UNLCK` for nil.
    init(_ lock: FileLock?) {
        self.init()
        guard let lock else {
            l_type = Int16(F_UNLCK)
            return
        }
        l_type = Int16(lock.mode == .shared ? F_RDLCK : F_WRLCK)
        l_start = off_t(lock.first)
        // The length 0 means up to the end of the file.
        l_len = lock.last == .max ? 0 : off_t(lock.last - lock.first + 1)
        l_pid = lock.process
    }
}

extension FileLock {
    /// Creates the request for a record lock of `fcntl`.
    init(_ record: flock, _ file: fuse_file_info) {
        let mode: Mode =
            switch Int32(record.l_type) {
            case F_UNLCK: .unlocked
            case F_RDLCK: .shared
            default: .exclusive
            }
        let last = record.l_len == 0 ? Int64.max : Int64(record.l_start + (record.l_len - 1))
        self.init(
            handle: file.fh, owner: file.lock_owner, mode, first: Int64(record.l_start), last: last,
            process: record.l_pid)
    }

    /// Creates the request for an operation of `flock`.
    init(wholeFile operation: Int32, _ file: fuse_file_info) {
        let mode: Mode =
            if operation & LOCK_UN != 0 {
                .unlocked
            } else if operation & LOCK_SH != 0 {
                .shared
            } else {
                .exclusive
            }
        self.init(handle: file.fh, owner: file.lock_owner, isWholeFile: true, mode)
    }
}

extension AttributeChange {
    /// Creates the change of those attributes whose bits are set in `toSet`.
    init(_ attr: stat, toSet: Int32) {
        func isSet(_ bit: Int32) -> Bool { toSet & bit != 0 }
        self.init()
        if isSet(FUSE_SET_ATTR_SIZE) { size = attr.st_size }
        if isSet(FUSE_SET_ATTR_MODE) { permissions = attr.st_mode }
        if isSet(FUSE_SET_ATTR_UID) { user = attr.st_uid }
        if isSet(FUSE_SET_ATTR_GID) { group = attr.st_gid }
        if isSet(FUSE_SET_ATTR_ATIME) { accessed = .at(Timestamp(attr.st_atim)) }
        if isSet(FUSE_SET_ATTR_MTIME) { modified = .at(Timestamp(attr.st_mtim)) }
        // For the present, the kernel also sends its own time. The clock of the group takes its place.
        if isSet(FUSE_SET_ATTR_ATIME_NOW) { accessed = .now }
        if isSet(FUSE_SET_ATTR_MTIME_NOW) { modified = .now }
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
        case .busy: ENOSPC
        }
    }
}
