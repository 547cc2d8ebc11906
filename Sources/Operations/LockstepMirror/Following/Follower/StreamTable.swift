/// A follower's open streams, by ID and by group. A group has at most one stream.
struct StreamTable {
    private var byID: [StreamID: LogStream] = [:]
    private var byGroup: [String: LogStream] = [:]
    /// No ID is used twice, so a late message of an ended stream cannot reach the group's next stream.
    private var lastID: StreamID = 0

    var all: some Collection<LogStream> { byID.values }

    subscript(id: StreamID) -> LogStream? { byID[id] }

    subscript(group group: String) -> LogStream? { byGroup[group] }

    /// Returns the number of streams that a member sends.
    func count(from source: MemberConnection) -> Int { all.count { $0.source === source } }

    /// Adds a stream with a new ID, for a group that has no stream.
    mutating func add(group: String, origin: UInt64, source: MemberConnection, at time: Int64) -> LogStream {
        assert(byGroup[group] == nil, "a group's former stream must end first")
        lastID += 1
        let stream = LogStream(id: lastID, group: group, origin: origin, source: source, at: time)
        byID[stream.id] = stream
        byGroup[group] = stream
        return stream
    }

    mutating func remove(_ stream: LogStream) {
        byID[stream.id] = nil
        byGroup[stream.group] = nil
    }
}
