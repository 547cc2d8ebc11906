import Lockstep
import LockstepFiles

/// A request of the kernel, copied out of the memory of libfuse. Files are named by their inode numbers.
enum FuseOperation: Sendable {
    /// An offset in an open file.
    struct Place: Sendable {
        let file: UInt64
        let handle: UInt64
        let offset: Int
    }

    case lookUp(Location, thread: Int32)
    /// With a handle, the kernel is about to read or to seek.
    case attributes(UInt64, handle: UInt64?)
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
    case open(UInt64, user: UInt32, thread: Int32, truncates: Bool, isReadOnly: Bool)
    case createAndOpen(Location, NewFile, isExclusive: Bool, truncates: Bool)
    /// With `fillsPages`, the kernel keeps the bytes in its page cache.
    case read(UInt64, handle: UInt64, offset: Int, count: Int, fillsPages: Bool)
    /// Without an offset, the bytes are appended.
    case write(Blob, file: UInt64, handle: UInt64, offset: Int?)
    case copy(from: Place, to: Place, count: Int)
    /// `SEEK_DATA` or `SEEK_HOLE`. The kernel answers the other kinds of seek itself.
    case seek(UInt64, offset: Int, findsData: Bool)
    /// A process closes one of its descriptors.
    case flush(UInt64, owner: UInt64)
    /// The last descriptor of an open file is closed.
    case release(UInt64, handle: UInt64)
    case lock(FileLock, file: UInt64, waits: Bool)
    case testLock(FileLock, file: UInt64)
}
