import Glibc
import LockstepCoreTesting
import LockstepModels

/// The calls and answers of a process cluster's clients, across all members.
struct CoordinationHistory {
    private var calls: [Thing: [CoordinationRecord]] = [:]
    /// The number of calls made.
    private(set) var count: UInt64 = 0

    /// The limit of lines in the description of a violation.
    private static let linesMax = 50

    private struct Thing: Hashable, Comparable {
        let part: CoordinationCall.Part
        let name: UInt64

        static func < (one: Thing, other: Thing) -> Bool {
            (one.name, one.part.rawValue) < (other.name, other.part.rawValue)
        }
    }

    /// The calls that one member reported.
    struct Member {
        /// The calls by number, whose upper half identifies the client.
        private var calls: [UInt64: CoordinationRecord] = [:]

        mutating func note(_ call: CoordinationCall, as number: UInt64, at time: UInt64) {
            calls[number] = CoordinationRecord(call: call, client: Int(number >> 32), began: time)
        }

        mutating func note(_ answer: CoordinationAnswer, to number: UInt64, at time: UInt64) {
            calls[number]?.answers.append((answer, time))
        }

        fileprivate func add(to history: inout CoordinationHistory, process: pid_t, isOut: Bool) {
            // A client has released each hold or item before it gets the next.
            let lasts = Dictionary(
                calls.values.filter(\.givesSomething).map { ($0.client, $0.began) }, uniquingKeysWith: max)
            for var record in calls.values {
                let isLast = lasts[record.client] == record.began
                record.client |= Int(process) << 8
                history.add([record])
                history.count += 1
                history.add(record.consequences(isOut: isOut && isLast))
            }
        }
    }

    /// Adds a member's reported calls.
    ///
    /// - Parameter isOut: True if the cluster has continued without the member.
    mutating func add(_ member: Member, process: pid_t, isOut: Bool) {
        member.add(to: &self, process: process, isOut: isOut)
    }

    private mutating func add(_ records: [CoordinationRecord]) {
        for record in records {
            calls[Thing(part: record.call.part, name: record.call.name), default: []].append(record)
        }
    }

    // MARK: - Violations

    /// The history's violation, as one sentence and the conflicting calls; nil if there is none.
    var violation: String? {
        for (thing, records) in calls.sorted(by: { $0.key < $1.key }) {
            do {
                try Self.check(thing.part, records)
            } catch {
                let lines = "\(error)".split(separator: "\n").prefix(Self.linesMax).joined(separator: "\n")
                return "The \(thing.part) \(thing.name) was not what its callers saw: \(lines)"
            }
        }
        return nil
    }

    private static func check(_ part: CoordinationCall.Part, _ records: [CoordinationRecord]) throws {
        switch part {
        case .lock, .office:
            try checkLinearizability(of: records.compactMap(\.ofLock), against: LockModel())
        case .semaphore:
            try checkLinearizability(
                of: records.compactMap(\.ofSemaphore), against: SemaphoreModel(permits: CoordinationCall.permits))
        case .readWriteLock:
            try checkLinearizability(
                of: records.compactMap(\.ofSemaphore),
                against: SemaphoreModel(permits: CoordinationCall.permitsOfWriter))
        case .barrier: try BarrierMeetings(records, parties: CoordinationCall.parties).checkGenerations()
        case .doubleBarrier: try BarrierMeetings(records, parties: CoordinationCall.parties).checkPresence()
        case .latch:
            try checkLinearizability(
                of: records.compactMap(\.ofLatch), against: LatchModel(count: CoordinationCall.steps))
        case .counter: try checkLinearizability(of: records.compactMap(\.ofCounter), against: CounterModel())
        case .register, .map:
            try checkLinearizability(
                of: records.compactMap(\.ofValue), against: VersionedModel(), partitionedBy: \.key)
            try TopicNews(records).check()
        case .queue:
            // When all clients are done, the queue is empty.
            let operations = records.compactMap(\.ofItem)
            let misses = Set(operations.map(\.input.item)).map { item in
                HistoryOperation(ItemModel.Input(.miss, item), UInt64(0), at: .max ... .max)
            }
            try checkLinearizability(of: operations + misses, against: ItemModel(), partitionedBy: \.item)
        case .topic: try TopicNews(records).check()
        }
    }
}
