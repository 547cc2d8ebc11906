import LockstepFiles

/// The answer to a request of the kernel.
enum FuseAnswer: Sendable {
    /// An error number, or 0 for success.
    case status(Int32)
    case entry(FileAttributes)
    case attributes(FileAttributes)
    case target([UInt8])
    case entries([DirectoryEntry], bytesMax: Int)
    case usage(FileUsage)
    case opened(handle: UInt64, isCached: Bool)
    case created(FileAttributes, handle: UInt64)
    case bytes([UInt8])
    case written(Int)
    case offset(Int)
    case conflict(FileLock?)
}
