import LockstepShards

/// The identifier of an entry in a stream: a time in milliseconds, and a sequence number within that millisecond.
@Wire
struct StreamID: Codable, Sendable, Comparable {
    let time: UInt64
    let sequence: UInt64

    private enum CodingKeys: String, CodingKey { case time = "t", sequence = "s" }

    static let min = StreamID(time: 0, sequence: 0)
    static let max = StreamID(time: .max, sequence: .max)

    static func < (one: StreamID, other: StreamID) -> Bool { (one.time, one.sequence) < (other.time, other.sequence) }

    var successor: StreamID? {
        if sequence < .max { return StreamID(time: time, sequence: sequence + 1) }
        return time < .max ? StreamID(time: time + 1, sequence: 0) : nil
    }

    var predecessor: StreamID? {
        if sequence > 0 { return StreamID(time: time, sequence: sequence - 1) }
        return time > 0 ? StreamID(time: time - 1, sequence: .max) : nil
    }

    var text: ByteString { ByteString("\(time)-\(sequence)") }
}

/// A log of entries, each a list of fields and values, with the consumer groups that read it.
@Wire
struct Stream: Codable, Sendable {
    /// An identifier under which a producer has added an entry, so that a repeat adds nothing.
    @Wire
    struct Receipt: Codable, Sendable {
        let token: ByteString
        let id: StreamID
    }

    var entries = Paged<StreamEntries>()
    var lastID = StreamID.min
    var greatestDeletedID = StreamID.min
    /// The number of entries that were ever added.
    var addedCount = 0
    var groups = ReplicatedSortedMap<ByteString, ConsumerGroup>()
    /// The latest receipts of each producer, oldest first.
    var receipts = ReplicatedMap<ByteString, [Receipt]>()

    init() {}

    var firstID: StreamID { entries.first?.key ?? .min }

    /// Returns whether `XDEL` may have removed an entry at or after an identifier.
    func hasGaps(from id: StreamID) -> Bool {
        !entries.isEmpty && greatestDeletedID != .min && greatestDeletedID >= firstID && id <= greatestDeletedID
    }

    /// Returns the number of entries that were ever added up to an identifier; nil if deletions have made that unknown.
    func addedCount(through id: StreamID) -> Int? {
        if addedCount == 0 || id == lastID || entries.isEmpty && id < lastID { return addedCount }
        guard id < lastID, id <= firstID, id == .min || id >= greatestDeletedID, !hasGaps(from: .min) else {
            return nil
        }
        return addedCount - entries.count + (id == firstID ? 1 : 0)
    }

    /// Returns the number of entries that a group has yet to read; nil if deletions have made that unknown.
    ///
    /// As in Valkey, trimmed entries, and those of a stream that is now empty, can count until the group reads another entry.
    func lag(of group: ConsumerGroup) -> Int? {
        // Such a deletion spoils the group's count even if it lies before the first entry, and so has left no gap.
        let hasDeletionAhead = greatestDeletedID != .min && group.lastID <= greatestDeletedID
        guard hasDeletionAhead, !entries.isEmpty else { return addedCount(after: group) }
        return addedCount(through: group.lastID).map { addedCount - $0 }
    }

    /// Returns the number of entries that were added after a group's position, including removed entries; nil if that is unknown.
    private func addedCount(after group: ConsumerGroup) -> Int? {
        guard addedCount > 0 else { return 0 }
        let read = hasGaps(from: group.lastID) ? nil : group.readCount
        return (read ?? addedCount(through: group.lastID)).map { addedCount - $0 }
    }
}

extension Stream: Container {
    init?(_ value: Value) {
        guard case .stream(let stream) = value else { return nil }
        self = stream
    }

    var value: Value { .stream(self) }

    mutating func attach(to makeSource: () -> PageSource) { if entries.hasPages { entries.source = makeSource() } }

    mutating func settle(in makeSource: () -> PageSource) { entries.settle(in: makeSource) }

    /// False: a stream without entries keeps its key.
    var isEmpty: Bool { false }

    /// Leaves out the progress of the groups. Otherwise each read would wake the other blocked readers.
    var digest: UInt64 { [lastID.time, lastID.sequence, UInt64(groups.count)].reduce(entries.digest, StableHash.mix) }
}

/// Consumers that share the entries of a stream, with the entries that they have not acknowledged.
@Wire
struct ConsumerGroup: Codable, Sendable {
    @Wire
    struct Pending: Codable, Sendable {
        let consumer: ByteString
        /// The time of the last delivery, in milliseconds since 1970.
        let time: Int
        let deliveries: Int
    }

    @Wire
    struct Consumer: Codable, Sendable {
        /// The time of the last attempt to read or claim, in milliseconds since 1970.
        var seenTime: Int
        /// The time of the last attempt that has got an entry; nil if there was none.
        var activeTime: Int?
        var pending = ReplicatedSortedMap<StreamID, Bool>()
    }

    var lastID: StreamID
    /// The number of entries that the group has read; nil if that is unknown.
    var readCount: Int?
    var pending = ReplicatedSortedMap<StreamID, Pending>()
    var consumers = ReplicatedSortedMap<ByteString, Consumer>()

    /// Notes an attempt of a consumer, which begins to exist with its first attempt.
    mutating func note(_ consumer: ByteString, at time: Int) {
        consumers[consumer, default: Consumer(seenTime: time)].seenTime = time
    }

    /// Makes an entry pending for a consumer that exists, in place of any other consumer.
    mutating func assign(_ id: StreamID, _ delivery: Pending, at time: Int) {
        acknowledge(id)
        pending[id] = delivery
        consumers[delivery.consumer]?.pending[id] = true
        consumers[delivery.consumer]?.activeTime = time
    }

    /// Returns true if the entry was pending.
    @discardableResult
    mutating func acknowledge(_ id: StreamID) -> Bool {
        guard let former = pending.removeValue(forKey: id) else { return false }
        consumers[former.consumer]?.pending.removeValue(forKey: id)
        return true
    }
}

extension ReplicatedSortedMap where Key == StreamID {
    /// Returns the entries from one identifier through another; none if `end` is before `start`.
    func range(_ start: StreamID, through end: StreamID) -> Slice<Self> {
        start <= end ? self[start...end] : self[startIndex..<startIndex]
    }
}
