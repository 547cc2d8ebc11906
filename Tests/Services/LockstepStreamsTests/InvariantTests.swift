import FoundationEssentials
import Lockstep
import LockstepCollections
import LockstepStorage
import LockstepTesting
import Testing

@testable import LockstepStreams

extension Streams {
    /// Records an issue if the log of this node breaks an invariant.
    func expectInvariants(sourceLocation: SourceLocation = #_sourceLocation) async throws {
        #expect(try await log.checkInvariants() == [], sourceLocation: sourceLocation)
    }
}

/// Makes random calls of a log, of which many are refused.
private struct RandomCaller {
    let log: StreamLog.Handle
    var random: SeededRandom
    /// The members that have joined, and may have been removed since.
    private var memberships: [ConsumerGroup.Membership] = []

    init(log: StreamLog.Handle, seed: UInt64) {
        self.log = log
        random = SeededRandom(seed: seed)
    }

    mutating func step() async throws {
        let stream = random.pick(["a", "b"])
        let partition = PartitionName(stream, random.pick(0...1))
        let position = Position(partition, offset: random.pick(-1...20))
        let group = random.pick(["g", "h"])
        let outsider = ConsumerGroup.Membership(group: group, member: "", generation: -1)
        let membership = memberships.last { $0.group == group } ?? outsider
        let retention = random.pick([
            Retention(), Retention(records: 5), Retention(bytes: 300), Retention(age: .milliseconds(5)),
        ])
        switch random.pick(0...24) {
        case 0...2: _ = try await log.create(stream, partitionCount: random.pick(1...2), retention, isTrial: false)
        case 3: try await log.delete(stream)
        case 4: try await log.setRetention(of: stream, to: retention)
        case 5: _ = try await log.removeRecords(before: [position])
        case 6...7: try await join(group, subscribingTo: stream)
        case 8...9: try await log.sync(membership, [membership.member: [1]])
        case 10: try await log.heartbeat(membership)
        case 11...12: try await log.leave(group, member: membership.member)
        case 13...15: _ = try await log.commit([position], as: random.pick([membership, outsider]), stream: nil)
        case 16: try await log.deleteGroup(group)
        default: try await append(to: partition)
        }
    }

    private mutating func join(_ group: String, subscribingTo stream: String) async throws {
        let strategy = ConsumerGroup.Strategy("range", subscription: ConsumerProtocol.subscription(to: [stream]))
        let member = ConsumerGroup.Member(
            id: try await log.newMember(for: "test"), client: "", host: "", kind: "consumer", strategies: [strategy],
            sessionTimeout: 1000, rebalanceTimeout: 0)
        memberships.append(try await log.join(group, as: member))
    }

    private mutating func append(to partition: PartitionName) async throws {
        let record = RawRecord(time: random.pick(0...100), key: nil, value: [1], headers: [])
        var append = Append(RecordBatch.bytes(of: Array(repeating: record, count: random.pick(1...4))), to: partition)
        if random.oneIn(2) { append.id = WriteID(producer: "sensor", sequence: random.pick(0...20)) }
        _ = try await log.append([append])
    }
}

@Suite("The invariants of streams", .timeLimit(.minutes(2)))
struct InvariantTests {
    @Test("The log keeps its invariants after each of many random calls", arguments: 0..<2 as Range<UInt64>)
    func randomCalls(seed: UInt64) async throws {
        try await withCluster(of: 1) { nodes in
            var caller = RandomCaller(log: try await hostStreams(on: nodes)[0].log, seed: seed)
            var refusals = 0
            for step in 1...400 {
                do { try await caller.step() } catch is StreamError { refusals += 1 }
                let violations = try await caller.log.checkInvariants()
                try #require(violations == [], "step \(step)")
            }
            #expect(refusals < 200)
        }
    }

    @Test("A group that is deleted and created again keeps its position while a deleted stream is discarded")
    func groupCreatedAgain() async throws {
        try await withCluster(of: 1) { nodes in
            let log = try await hostStreams(on: nodes)[0].log
            let outsider = ConsumerGroup.Membership(group: "g", member: "", generation: -1)
            for name in ["a", "b"] { _ = try await log.create(name, partitionCount: 1, Retention(), isTrial: false) }
            _ = try await log.commit([Position(PartitionName("a", 0), offset: 0)], as: outsider, stream: nil)
            // In one batch, so that the timer of the deleted stream fires afterwards.
            try await log.batch { batch in
                _ = try batch.delete("a")
                _ = try batch.deleteGroup("g")
                _ = try batch.commit([Position(PartitionName("b", 0), offset: 0)], as: outsider, stream: nil)
            }
            try await log.discard(1)
            #expect(try await log.group("g") != nil)
            #expect(try await log.checkInvariants() == [])
        }
    }

    @Test("The invariants notice a partition that has lost a batch")
    func lostBatch() {
        let id = PartitionID(stream: 1, index: 0)
        let bytes = RecordBatch.bytes(ofValue: [1])
        var state = StreamLogInvariants(lastStream: 1)
        state.streams["a"] = StreamDescription(
            name: "a", partitionCount: 1, retention: Retention(), number: 1, lastEarlierProducer: 0)
        state.partitions[id] = Partition(start: 0, end: 1, byteCount: bytes.count, latestTime: 0)
        state.batches[BatchKey(id, end: 1)] = StoredBatch(bytes: bytes, arrival: 0, latestTime: 0)
        #expect(state.violations() == [])
        state.batches[BatchKey(id, end: 1)] = nil
        #expect(state.violations().first == "Partition 0 of \"a\": It keeps the offsets 0..<1, but has 1..<1.")
    }

    @Test("The invariants notice a stable consumer group without members")
    func stableGroupWithoutMembers() throws {
        let empty = String(decoding: try JSONEncoder().encode(ConsumerGroup()), as: UTF8.self)
        let stable = empty.replacing("Empty", with: "Stable")
        let group = try JSONDecoder().decode(ConsumerGroup.self, from: Data(stable.utf8))
        #expect(group.checkInvariants() == ["The phase is stable, with 0 members."])
    }
}
