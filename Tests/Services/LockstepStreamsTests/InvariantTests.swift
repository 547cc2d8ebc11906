import FoundationEssentials
import Lockstep
import LockstepCollections
import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepStreams

extension Streams {
    /// Records an issue if the coordinator or a shard breaks an invariant.
    func expectInvariants(sourceLocation: SourceLocation = #_sourceLocation) async throws {
        var violations = try await coordinator.checkInvariants()
        for index in try await 0..<router.shards.groupCount {
            violations += try await router.shard(index).checkInvariants()
        }
        #expect(violations == [], sourceLocation: sourceLocation)
    }
}

/// Makes random calls, of which many are refused.
private struct RandomCaller {
    let streams: Streams
    var random: SeededRandom
    /// The members that have joined, and may have been removed since.
    var memberships: [ConsumerGroup.Membership] = []

    mutating func step() async throws {
        let group = random.pick(["g", "h"])
        let outsider = ConsumerGroup.Membership(group: group, member: "", generation: -1)
        let membership = memberships.last { $0.group == group } ?? outsider
        let retention = random.pick([
            Retention(), Retention(records: 5), Retention(bytes: 300), Retention(age: .milliseconds(5)),
        ])
        let stream = try await streams.stream(
            random.pick(["a", "b"]), of: Int.self, partitions: random.pick(1...2), retention: retention)
        let partition = random.pick(stream.topic.partitions)
        let offset = random.pick(-1...20)
        switch random.pick(1...24) {
        case 1: _ = try await streams.coordinator.beginMove(of: partition, shardCount: 1)
        case 2: try await stream.grow(toPartitions: 3)
        case 3: try await streams.delete(stream.name)
        case 4: try await stream.setRetention(retention)
        case 5: _ = try await streams.removeRecords(before: [offset], from: [partition])
        case 6...7:
            memberships.append(
                try await streams.coordinator.join(
                    group, as: streams.member(subscribingTo: [stream.name], sessionTimeout: 1000)))
        case 8...9: try await streams.coordinator.sync(membership, [membership.member: [1]])
        case 10: try await streams.heartbeat(membership)
        case 11...12: try await streams.leave(group, member: membership.member, instance: nil)
        case 13...15: try await streams.commit([(partition, offset, "")], as: random.pick([membership, outsider]))
        case 16: try await streams.deleteGroup(group)
        case 17...20: try await stream.append(contentsOf: (0..<random.pick(1...4)).map { ("\($0)", $0) })
        default: try await stream.append(1, id: WriteID(producer: "sensor", sequence: offset))
        }
    }
}

@Suite("The invariants of streams", .timeLimit(.minutes(2)))
struct InvariantTests {
    @Test("The streams keep their invariants after each of many random calls", arguments: 0..<2 as Range<UInt64>)
    func randomCalls(seed: UInt64) async throws {
        try await withCluster(of: 1) { nodes in
            var caller = RandomCaller(
                streams: try await hostStreams(on: nodes, shards: 2)[0], random: SeededRandom(seed: seed))
            var refusals = 0
            for _ in 1...400 {
                do { try await caller.step() } catch is StreamError { refusals += 1 }
                try await caller.streams.expectInvariants()
            }
            #expect(refusals < 200)
        }
    }

    @Test("A group that is deleted and created again keeps its position while a deleted stream is discarded")
    func groupCreatedAgain() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let deleted = try await streams.stream("a", of: Int.self).topic[0]
            let kept = try await streams.stream("b", of: Int.self).topic[0]
            try await streams.commit([(deleted, 0, "")], as: .outsider)
            // In one batch, so that the timer of the deleted stream fires afterwards.
            try await streams.coordinator.batch { batch in
                _ = try batch.delete(deleted)
                _ = try batch.deleteGroup("g")
                _ = try batch.commit(
                    [GroupPosition(key: PositionKey(kept.id, "g"), position: Position(kept.name, offset: 0))],
                    as: .outsider, interrupted: [])
            }
            try await streams.coordinator.discard(deleted)
            #expect(try await streams.group("g") != nil)
            try await streams.expectInvariants()
        }
    }

    @Test("The invariants notice a partition that has lost a batch")
    func lostBatch() {
        var logs = PartitionLogs()
        logs.partitions[PartitionID(stream: 1, index: 0)] = Partition(end: 1)
        #expect(logs.checkInvariants() == ["Partition 0 of 1: No batch reaches the end 1."])
    }

    @Test("The invariants notice a stable consumer group without members")
    func stableGroupWithoutMembers() throws {
        let empty = String(decoding: try JSONEncoder().encode(ConsumerGroup()), as: UTF8.self)
        let stable = empty.replacing("Empty", with: "Stable")
        let group = try JSONDecoder().decode(ConsumerGroup.self, from: Data(stable.utf8))
        #expect(group.checkInvariants() == ["The phase is stable, with 0 members."])
    }
}
