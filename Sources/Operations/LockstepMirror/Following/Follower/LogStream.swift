/// The transfer of one group's entries and snapshots from one member to the mirror.
final class LogStream {
    let id: StreamID
    let group: String
    /// The number that identifies the group's history. A group that is restored, or deleted and created again, has another.
    let origin: UInt64
    let source: MemberConnection
    /// The last time at which the source was known to hold the group's log.
    var lastHeldAt: Int64
    /// True from the request for a snapshot until the snapshot has arrived.
    var hasRequestedSnapshot = false

    init(id: StreamID, group: String, origin: UInt64, source: MemberConnection, at time: Int64) {
        self.id = id
        self.group = group
        self.origin = origin
        self.source = source
        lastHeldAt = time
    }
}
