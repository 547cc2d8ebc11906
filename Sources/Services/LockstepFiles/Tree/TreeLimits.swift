import Lockstep

/// The limits of a ``FileTree``. They decide what an update does, so all replicas must have the same values.
enum TreeLimits {
    // MARK: - The limits of Linux, which programs expect

    /// The most bytes of a path, or of the target of a symbolic link: `PATH_MAX` without the final zero.
    static let pathBytesMax = 4095
    /// The most bytes of a name: `NAME_MAX`.
    static let nameBytesMax = 255
    /// The most symbolic links that one path may lead through: `MAXSYMLINKS`.
    static let symbolicLinksMax = 40

    // MARK: - The size of the state

    /// The most open files of all mounts. They do not count against the capacity, and the end of a session goes through them all.
    static let openFilesMax = 250_000
    /// The most locks on one file. Each request for a lock goes through them all.
    static let locksMax = 1000
    /// The bytes that orphans may always take beyond the capacity, so that a small file system does not drop them at once.
    static let orphanBytesMin = 64 << 20
    /// The least time for which a file outlives its last name, because a mount may have looked it up and be about to open it.
    static let orphanNanoseconds: UInt64 = 2_000_000_000

    // MARK: - The work of one call, for which all other calls of the group wait

    /// The most bytes of one read. The holes of a file take no memory in the tree, but they do in the result.
    static let readBytesMax = 256 << 20
    /// The most entries that one query lists, beside "." and "..".
    static let listedEntriesMax = 4096
    /// The most blocks that one query passes in its search for a hole.
    static let searchedBlocksMax = 4096
    /// The most blocks or orphans that the update of a timer removes. A further timer removes the rest.
    static let removalsMax = 128
    /// The most blocks that are removed without a timer. Most files are that small, so most removals need no second update.
    static let immediateRemovalsMax = 2
    /// The time between two searches for orphans whose time is over.
    static let sweepInterval = Duration.seconds(1)
}
