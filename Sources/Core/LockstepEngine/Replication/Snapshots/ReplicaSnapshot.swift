import LockstepLog

/// The entries of a durable group that a replica has when it asks for the state.
package struct LogRequest: Codable, Sendable {
    struct Crash: Codable, Sendable {
        let entry: LogEntryID
        let version: UInt64
    }

    let outline: LogOutline
    /// The index of its oldest snapshot: entries before that are of no use to it.
    let firstSnapshot: UInt64
    var skips = LogSkips()
    /// The position of its last snapshot.
    var lastSnapshot = LogPosition()
    /// The version up to which the member's build must not run the updates of its own log.
    var lastForeignVersion: UInt64 = 0
    /// The entry in which the member has crashed.
    var crash: Crash?
    /// The history that the member wants, if it has to begin anew with a snapshot.
    var retention = GroupOptions.SnapshotPolicy.Retention.snapshots(1)
    /// True once the member has asked all others in vain. Until then, a source refuses if it lacks a part of that history.
    var acceptsLess = false
    /// The verdict with which the member's last snapshot is marked.
    var snapshotVerdict: VerdictID?
    /// The bytes that the member's disk can take; nil if that is unknown.
    var freeBytes: Int?
    /// The size of the histories of all groups on that disk.
    var keptBytes: Int?
    /// True if the member has loaded its log, so that even many entries cost less than a snapshot.
    var isLoaded: Bool?
    /// True for a shard that could not load a snapshot with rows on disk.
    var keepsKeysInMemory: Bool?
    /// The identities of the database files that earlier transfers have left with the member.
    var receivedFiles: Set<UInt64>?
    /// The build ID of the member's program.
    var build: UInt64 = 0
}

/// Everything that another replica needs to go on from where this one is.
package struct ReplicaSnapshot: Sendable {
    /// Updates executed since the group began.
    let updates: UInt64
    /// The messages of each replica that were executed in this view, by the replica's place.
    let executed: [UInt64]
    let state: State
    /// The check of the pending work in the state; nil if this build has written the state.
    var callCheck: CallCheck?
    /// Nil unless the state is read from a data directory.
    var databaseSite: DatabaseSite?

    enum State: Sendable {
        /// The state as it was captured, to be encoded elsewhere.
        case captured(CapturedState)
        /// The encoded state.
        case encoded([UInt8])
        /// A state that is arriving from another node.
        case incoming(IncomingState)
        /// A state in the log of a durable group. The closure blocks, and sends the part that another member lacks.
        case logged(@Sendable (LogRequest, _ open: (_ bytes: Int) throws -> OutgoingState) throws -> Void)
    }

    /// Returns the reader that a replica reads the state from.
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed`` if it is damaged, ``LockstepError/Code/encodingFailed``, or
    ///   ``StateInterruption``.
    func makeReader() throws -> StateReader {
        switch state {
        case .captured(let state): try StateReader(state.encoded())
        case .encoded(let bytes): try StateReader(bytes)
        case .incoming(let state): try StateReader(StateStream(state))
        case .logged: preconditionFailure("a log is read by the member that it is sent to")
        }
    }

    /// Ends the reading of an incoming state.
    func finish() {
        if case .incoming(let state) = state { state.finish() }
    }
}
