import LockstepTesting
import Testing

@testable import LockstepStreams

private typealias Heartbeat = IncrementalGroup.Heartbeat

/// Returns the partitions of topics whose names are their numbers.
private func partitions(_ counts: [Int]) -> IncrementalGroup.Partitions {
    { name in
        guard let stream = Int(name), counts.indices.contains(stream) else { return [] }
        return (0..<counts[stream]).map { PartitionID(stream: stream, index: $0) }
    }
}

/// A consumer that follows the protocol.
private struct Consumer {
    let id: String
    var instance: String?
    var topics = ["0"]
    var assignor: Assignor?
    var epoch = Heartbeat.joining
    var owned: [PartitionID] = []
    /// The assignment that the consumer has got, and does not follow yet.
    var pending: [PartitionID]?

    var heartbeat: Heartbeat {
        var heartbeat = Heartbeat(member: id, epoch: epoch, client: "", host: "")
        heartbeat.instance = instance
        heartbeat.rebalanceTimeout = 3000
        heartbeat.topics = topics
        heartbeat.assignor = assignor
        heartbeat.owned = owned
        return heartbeat
    }

    var membership: ConsumerGroup.Membership { .init(group: "g", member: id, generation: epoch) }

    /// Sends a heartbeat, and joins again after an error.
    mutating func beat(in group: inout IncrementalGroup, _ counts: [Int], at now: Int = 0, losesAnswer: Bool = false) {
        let answer = Result { try group.receive(heartbeat, at: now, partitions(counts)) }
        guard !losesAnswer else { return }
        switch answer {
        case .success(let answer):
            epoch = answer.epoch
            if let assignment = answer.assignment { pending = assignment }
        case .failure:
            epoch = Heartbeat.joining
            owned = []
            pending = nil
        }
    }

    mutating func followAssignment() { if let assignment = pending.take() { owned = assignment } }
}

/// Lets the consumers send heartbeats until a rebalance must have ended.
private func settle(_ consumers: inout [Consumer], in group: inout IncrementalGroup, _ counts: [Int]) {
    for _ in 0..<4 {
        for index in consumers.indices {
            consumers[index].beat(in: &group, counts)
            consumers[index].followAssignment()
        }
    }
}

@Suite("Groups whose coordinator assigns the partitions")
struct IncrementalGroupTests {
    @Test("A new member gets its share, and no other partition changes its member", arguments: [1, 7, 12, 100])
    func sticky(count: Int) {
        var group = IncrementalGroup()
        var consumers: [Consumer] = []
        for number in 0..<8 {
            let before = consumers.map { Set($0.owned) }
            consumers.append(Consumer(id: "m\(number)", topics: ["0", "1"]))
            settle(&consumers, in: &group, [count, 3])
            let sizes = consumers.map(\.owned.count).sorted()
            #expect(group.isStable && sizes.reduce(0, +) == count + 3 && sizes[number] - sizes[0] <= 1)
            #expect(zip(before, consumers).allSatisfy { $0.isSuperset(of: $1.owned) })
        }
    }

    @Test("A member gets only its own topics, and the others take the rest")
    func differentTopics() {
        var group = IncrementalGroup()
        var consumers = [Consumer(id: "a", topics: ["0", "1"]), Consumer(id: "b", topics: ["0", "missing"])]
        settle(&consumers, in: &group, [4, 4])
        #expect(consumers.map { $0.owned.map(\.stream) } == [[1, 1, 1, 1], [0, 0, 0, 0]])
    }

    @Test("The assignor `range` gives a member the same indices of two topics")
    func ranges() {
        var group = IncrementalGroup()
        var consumers = ["b", "a"].map { Consumer(id: $0, topics: ["0", "1"], assignor: .range) }
        settle(&consumers, in: &group, [3, 3])
        #expect(consumers.map { $0.owned.sorted().map(\.index) } == [[2, 2], [0, 1, 0, 1]])
    }

    @Test("A commit from the previous epoch counts only for the partitions that the member has kept")
    func crossingCommit() throws {
        var group = IncrementalGroup()
        var consumers = [Consumer(id: "a")]
        settle(&consumers, in: &group, [2])
        let earlier = consumers[0].membership
        consumers.append(Consumer(id: "b"))
        settle(&consumers, in: &group, [2])
        try group.checkCommit(by: earlier, in: consumers[0].owned)
        #expect(throws: StreamError.staleMemberEpoch) { try group.checkCommit(by: earlier, in: consumers[1].owned) }

        group.remove(["b"], partitions([2]))
        let given = consumers.removeLast().owned
        settle(&consumers, in: &group, [2])
        #expect(throws: StreamError.staleMemberEpoch) { try group.checkCommit(by: earlier, in: given) }
    }

    @Test("A static member that restarts keeps its partitions without a new epoch, and its previous process is fenced")
    func staticMember() throws {
        var group = IncrementalGroup()
        var consumers = [Consumer(id: "first", instance: "a"), Consumer(id: "other")]
        settle(&consumers, in: &group, [4])
        let epoch = group.epoch
        var previous = exchange(&consumers[0], with: Consumer(id: "second", instance: "a"))
        settle(&consumers, in: &group, [4])
        #expect(group.epoch == epoch && consumers[0].owned == previous.owned)
        previous.instance = nil
        #expect(throws: StreamError.fencedInstance) { try group.receive(previous.heartbeat, at: 0, partitions([4])) }
    }

    @Test("The members of one group use one protocol")
    func oneProtocol() throws {
        let classic = ConsumerGroup.Member(
            id: ConsumerGroup.newID(for: "", "", at: 0), client: "", host: "", kind: "consumer",
            strategies: [.init("range", subscription: [])], sessionTimeout: 1000, rebalanceTimeout: 1000)
        var consumer = Consumer(id: "a")
        var group = ConsumerGroup()
        _ = try group.receive(consumer.heartbeat, at: 0, partitions([1]))
        #expect(throws: StreamError.otherGroupProtocol) { try group.join(classic, at: 0) }
        consumer.epoch = Heartbeat.leaving
        _ = try group.receive(consumer.heartbeat, at: 0, partitions([1]))
        _ = try group.join(classic, at: 0)
        #expect(throws: StreamError.otherGroupProtocol) {
            try group.receive(Consumer(id: "b").heartbeat, at: 0, partitions([1]))
        }
    }

    @Test(
        "No partition ever has two members that may commit, and after the faults each partition has one",
        arguments: 0..<10 as Range<UInt64>)
    func faults(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var group = IncrementalGroup()
        var counts = [6, 2]
        var consumers = (0..<4).map { Consumer(id: "m\($0)", topics: ["0", "1"]) }
        var pausedUntil = consumers.map { _ in 0 }
        var lastHeard: [String: Int] = [:]
        var delayed: Heartbeat?
        var committable: [PartitionID] = []
        for step in 0..<4000 {
            let now = step * 100
            let index = Int.random(in: consumers.indices, using: &random)
            let choice = step < 3000 ? Int.random(in: 0..<100, using: &random) : 50 + step % 50
            switch choice {
            case 0: consumers[index] = Consumer(id: "m\(step + 4)", topics: ["0", "1"])
            case 1: pausedUntil[index] = now + .random(in: 0..<20_000, using: &random)
            case 2: consumers[index].topics = consumers[index].topics == ["0"] ? ["0", "1"] : ["0"]
            case 3:
                counts[1] += 1
                group.beginEpoch(partitions(counts))
            case 4: delayed = consumers[index].heartbeat
            // The group may refuse a heartbeat that has waited in the network, and nobody reads the answer.
            case 5: if let heartbeat = delayed.take() { _ = try? group.receive(heartbeat, at: now, partitions(counts)) }
            case _ where pausedUntil[index] > now: break
            case 80...: consumers[index].followAssignment()
            default:
                consumers[index].beat(in: &group, counts, at: now, losesAnswer: choice < 15)
                lastHeard[consumers[index].id] = now
            }
            let late = group.members.filter {
                $0.isRevocationOverdue(at: now) || lastHeard[$0.id, default: 0] + 10_000 < now
            }
            group.remove(late.map(\.id), partitions(counts))
            #expect(group.checkInvariants() == [], "step \(step)")
            // An error means that the consumer may not commit.
            committable = consumers.flatMap { consumer in
                consumer.owned.filter { (try? group.checkCommit(by: consumer.membership, in: [$0])) != nil }
            }
            #expect(Set(committable).count == committable.count, "step \(step)")
        }
        settle(&consumers, in: &group, counts)
        let wanted = Set(consumers.flatMap(\.topics)).flatMap(partitions(counts))
        #expect(consumers.flatMap(\.owned).sorted() == wanted.sorted() && group.isStable && group.epoch > 50)
    }
}
