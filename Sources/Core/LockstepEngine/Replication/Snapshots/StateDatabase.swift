import LockstepLog

/// The scratch database that holds the stored maps of one instance of a durable actor. `LockstepStorage` implements it, so that the core
/// needs no RocksDB. `docs/internals/storage.md` has the rules.
///
/// The methods that take maps run on the actor's thread, between two updates, and get all stored maps of the actor.
package protocol StateDatabase: AnyObject, Sendable {
    init(_ site: DatabaseSite) throws

    /// Notes that this thread runs updates until ``endUpdates()``. A replay would repeat their reads.
    func beginUpdates()

    func endUpdates()

    /// Moves the changes of the maps into the database, if they have grown large.
    ///
    /// - Parameter viewIndex: The index of the entry if that was a view, with which the hashes of the maps begin anew; otherwise nil.
    func endEntry(of maps: [StoredProperty], viewIndex: UInt64?)

    /// Begins to make the files for a snapshot of the maps as they are now.
    func beginCheckpoint(of maps: [StoredProperty]) -> any DatabaseCheckpoint

    /// The metrics of the database. Any thread may read them.
    var gauges: NodeStatus.GaugeTable? { get }

    /// Drops removed rows from the files and merges small files, if that is worth its cost. It blocks, and runs on any thread.
    ///
    /// - Returns: False if neither this call nor a later call will free space without further updates.
    func compact(isDiskTight: Bool, freeBytes: Int) throws -> Bool
}

/// The files of a ``StateDatabase`` at one moment, until this object is released.
package protocol DatabaseCheckpoint: AnyObject, Sendable {
    var database: any StateDatabase { get }

    /// Writes the value by which a snapshot finds the rows of a map.
    func writeReference(toMap name: String, to writer: inout WireWriter) throws

    /// Blocks until the files are complete, and returns their folder; nil if the database has never had a row.
    func waitForFolder() throws -> LocalDisk?

    /// Throws if any of some files has changed since the database wrote it.
    func verify(_ files: [DatabaseFile]) throws
}

/// The files with which a ``StateDatabase`` begins, and the node that it serves.
package struct DatabaseSite: Sendable {
    package let files: [DatabaseFile]
    /// The data directory that has the files.
    package let directory: LocalDisk
    /// False for a backup or another process's directory, in which the database must not write.
    package let isWritable: Bool
    /// The memory for all databases of the process; nil unless this database belongs to a hosted replica.
    package internal(set) var memoryBytes: Int?
    /// Asks for a snapshot, because a replay since the last checkpoint would take long.
    package internal(set) var requestSnapshot: @Sendable () -> Void = {}
    /// Reports that the database has taken space on the disk.
    package internal(set) var noteGrowth: @Sendable () -> Void = {}
    /// Reports that the database cannot be used any more.
    package internal(set) var reportFailure: @Sendable (LockstepError) -> Void = { _ in }
    /// Gives up the method that is running on the calling thread, if that is the actor's thread. The caller must then block for ever.
    package internal(set) var abandonMethod: @Sendable () -> Void = {}

    package init(files: [DatabaseFile], in directory: LocalDisk, isWritable: Bool) {
        self.files = files
        self.directory = directory
        self.isWritable = isWritable
    }
}
