@_spi(Services) import Lockstep
import LockstepTesting
import Synchronization
import Testing

@testable import LockstepMonitoring
@testable import LockstepStreams

/// Hosts streams in memory on some nodes. Each replica is often rebuilt from its own snapshot, and compared with the others.
func hostStreams(
    on nodes: [Node], durability: GroupOptions.Durability = .inMemory, shards: Int = 1, replicas: Int? = nil
)
    async throws -> [Streams]
{
    var options = GroupOptions(durability: durability)
    options.restoresOneIn = 50
    options.auditInterval = 10
    var all: [Streams] = []
    for task in nodes.map({ node in
        Task { [options] in try await node.streams(shards: shards, replicas: replicas, options: options) }
    }) {
        all.append(try await task.value)
    }
    return all
}

func eventually(_ condition: () async throws -> Bool) async throws {
    while try await !condition() { try await Task.sleep(for: .milliseconds(10)) }
}

extension StreamEvent {
    var text: String {
        switch self {
        case .record(let record): "\(record.id.offset) \(record.value)"
        case .missed(let gap): "\(gap.offsets) \(gap.reason)"
        }
    }
}

extension Streams {
    func member(subscribingTo topics: [String], instance: String? = nil, sessionTimeout: Int = 60_000) async throws
        -> ConsumerGroup.Member
    {
        var member = ConsumerGroup.Member(
            id: try await newMember(for: "test"), client: "", host: "", kind: "consumer",
            strategies: [.init("range", subscription: ConsumerProtocol.subscription(to: topics))],
            sessionTimeout: sessionTimeout, rebalanceTimeout: 0)
        member.instance = instance
        member.isNew = true
        return member
    }

    /// Makes a member the only member of the group `g`.
    func settle(_ member: ConsumerGroup.Member) async throws -> Membership {
        let membership = Membership(
            group: "g", member: member.id, generation: try await join("g", as: member).generation,
            instance: member.instance)
        _ = try await sync(membership, [member.id: [1]])
        return membership
    }
}

extension ConsumerGroup.Membership {
    static let outsider = Self(group: "g", member: "", generation: -1)
}

extension RecordStream {
    /// Returns the events that a reader gets now.
    func all() async throws -> [String] {
        let ends = try await resolve(.latest, in: nil)
        var reader = try await StreamReader(
            of: topic, in: streams, from: resolve(.earliest, in: nil), takesNewPartitions: false)
        var events: [String] = []
        while ends.contains(where: { reader.offsets[$0, default: 0] < $1 }) {
            try await reader.advance()
            events += reader.take(count: .max, bytes: .max).map { $0.event(as: Value.self).text }
        }
        return events
    }

    func store(_ batches: [[UInt8]]) async throws {
        for outcome in try await streams.append(batches.map { Append(batch: $0) }, to: batches.map { _ in topic[0] }) {
            _ = try outcome.get()
        }
    }

    func first(_ count: Int, from start: StreamStart = .earliest) async throws -> [String] {
        try await records(from: start).prefix(count).reduce(into: []) { $0.append($1.text) }
    }
}

/// Records the events of a stream.
@Replicated
distributed actor Ledger: StreamReceiver {
    private var events: [Int: [String]] = [:]
    private var count = 0

    distributed func receive(_ delivery: StreamDelivery) {
        events[delivery.partition, default: []].append(delivery.event(as: Int.self).text)
        count += 1
    }

    @Query distributed func all(after least: Int) -> [Int: [String]]? { count >= least ? events : nil }
}

@Suite("Streams", .timeLimit(.minutes(2)))
struct StreamTests {
    private struct Order: Codable, Equatable { let item: String }

    @Test(
        "Members and clients read the records of each key in their order, from the past and as they arrive",
        arguments: [(1, nil), (3, 1)])
    func order(shards: Int, replicas: Int?) async throws {
        try await withCluster(of: 3) { nodes in
            let streams = try await hostStreams(on: nodes, shards: shards, replicas: replicas)
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            let writer = try await streams[0].stream("orders", of: Order.self, partitions: 4)
            let orders = (0..<200).map {
                (
                    key: Optional("key\($0 % 7)"),
                    value: Order(item: "\($0)" + String(repeating: " ", count: $0 % 50 == 0 ? 40_000 : 0))
                )
            }
            var places = try await writer.append(contentsOf: Array(orders[..<100]))
            var readers = [
                try await streams[1].stream("orders", of: Order.self).records(),
                try await client.streams().stream("orders").records(),
            ]
            .map { $0.makeAsyncIterator() }
            var seen = readers.map { _ in [Record<Order>]() }
            for count in 100...orders.count {
                for index in readers.indices {
                    while seen[index].count < count, case .record(let record) = try await readers[index].next() {
                        seen[index].append(record)
                    }
                }
                if count < orders.count {
                    places.append(try await writer.append(orders[count].value, key: orders[count].key))
                }
            }
            for records in seen {
                for partition in 0..<4 {
                    let own = records.filter { $0.id.partition == partition }
                    let written = zip(places, orders).filter { $0.0.partition == partition }
                    #expect(own.map(\.id) == written.map(\.0))
                    if shards == 1 { #expect(own.map(\.id.offset) == Array(own.indices)) }
                    #expect(own.map(\.value) == written.map(\.1.value) && own.map(\.key) == written.map(\.1.key))
                }
            }
            await client.close()
        }
    }

    @Test("A key has the partition that Kafka's Java client gives it")
    func partitioning() async throws {
        try await withCluster(of: 1) { nodes in
            let stream = try await hostStreams(on: nodes)[0].stream("a", of: Int.self, partitions: 1000)
            #expect(["", "a", "ab", "abc", "123456789"].map(stream.partition(for:)) == [681, 524, 434, 107, 566])
        }
    }

    @Test("A reader begins at an offset, at a time or at the end, and a value of another type is a gap")
    func starts() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self)
            let batches = [10, 30, 20, 40].map {
                RecordBatch.bytes(of: [RawRecord(time: $0, key: nil, value: Array("\($0)".utf8), headers: [])])
            }
            try await stream.store(batches)
            for (milliseconds, expected) in [(0, "0 10"), (15, "1 30"), (30, "1 30"), (31, "3 40")] {
                #expect(
                    try await stream.first(1, from: .time(Timestamp(nanoseconds: Int64(milliseconds) * 1_000_000))) == [
                        expected
                    ])
            }
            var later = try await stream.records(from: .latest).makeAsyncIterator()
            try await streams.stream("a", of: String.self).append("text")
            #expect(try await later.next()?.text == "4..<5 undecodable")
            #expect(try await stream.first(2, from: .offsets([0: 2])) == ["2 20", "3 40"])
            await #expect(throws: StreamError.offsetOutOfRange(6)) { try await stream.records(from: .offsets([0: 6])) }
            try await streams.delete("a")
            _ = try await streams.stream("a", of: Int.self)
            await #expect(throws: StreamError.noSuchStream("a")) { try await later.next() }
            await #expect(throws: StreamError.noSuchStream("a")) { try await stream.append(1) }
        }
    }

    @Test("An identity is refused for another record, also after the stream has grown", arguments: [1, 2])
    func reusedIdentity(partitions: Int) async throws {
        try await withCluster(of: 1) { nodes in
            let stream = try await hostStreams(on: nodes)[0].stream("a", of: Set<Int>.self)
            let id = WriteID(producer: "till", sequence: 7)
            let value = Set(0..<100)
            let first = try await stream.append(value, key: "abc", id: id)
            try await stream.grow(toPartitions: partitions)
            await #expect(throws: StreamError.sequenceReused(7)) { try await stream.append([1], key: "abc", id: id) }
            await #expect(throws: StreamError.sequenceReused(7)) { try await stream.append(value, key: "x", id: id) }

            var reordered = Set<Int>(minimumCapacity: 10_000)
            reordered.formUnion(value)
            try #require(Array(reordered) != Array(value))
            #expect(try await stream.append(reordered, key: "abc", id: id) == first)
            #expect(try await stream.all().count == 1)
        }
    }

    @Test("A repeat is recognized after the type of its value has changed, if its bytes are the same")
    func repeatWithAnotherType() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let id = WriteID(producer: "till", sequence: 1)
            let first = try await streams.stream("a", of: Int.self).append(3, id: id)
            #expect(try await streams.stream("a", of: Double.self).append(3, id: id) == first)
        }
    }

    @Test("A write that is repeated with its identity is stored once")
    func repeats() async throws {
        try await withCluster(of: 2) { nodes in
            let streams = try await hostStreams(on: nodes)
            for sequence in [1, 1, 5, 1, 6, 7, 8, 9, 9] {
                let stream = try await streams[sequence % 2].stream("a", of: Int.self, partitions: 3)
                let place = try await stream.append(sequence, id: WriteID(producer: "sensor", sequence: sequence))
                #expect(place.offset == max(0, sequence - 4))
                try await stream.streams.expectInvariants()
            }
            let stream = try await streams[0].stream("a", of: Int.self)
            await #expect(throws: StreamError.sequencePassed(last: 9)) {
                try await stream.append(1, id: WriteID(producer: "sensor", sequence: 1))
            }
            #expect(try await stream.offsets().map(\.count).reduce(0, +) == 6)
        }
    }

    @Test(
        "A reader that has fallen behind the retention is told which offsets it has missed",
        arguments: [(Retention(records: 3), 7), (Retention(bytes: 150), 8), (Retention(age: .milliseconds(200)), 10)])
    func retention(retention: Retention, start: Int) async throws {
        try await withCluster(of: 2) { nodes in
            let stream = try await hostStreams(on: nodes)[0].stream("a", of: Int.self, retention: retention)
            let records = try await stream.records()
            for value in stride(from: 0, to: 10, by: 2) {
                try await stream.append(contentsOf: [(nil, value), (nil, value + 1)])
                try await stream.streams.expectInvariants()
            }
            try await eventually { try await stream.offsets() == [start..<10] }
            let expected = ["0..<\(start) removed"] + (start..<10).map { "\($0) \($0)" }
            #expect(try await records.prefix(expected.count).reduce(into: []) { $0.append($1.text) } == expected)
        }
    }

    @Test("Removing or deleting many batches frees them all, and the metrics show a stream and its lag")
    func removal() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self)
            try await stream.store(Array(repeating: RecordBatch.bytes(ofValue: [49]), count: 9000))
            try await streams.commit([(stream.topic[0], 8000, "")], as: .outsider)
            try await stream.setRetention(Retention(records: 4500))
            for line in [
                #"stream_bytes{group="streams.coordinator",stream="a"} 310500"#,
                #"consumer_lag_records{group="streams.coordinator",consumer="g",stream="a"} 1000"#,
            ] {
                try await eventually { await nodes[0].report().prometheusText.contains("lockstep_\(line)\n") }
            }
            try await streams.expectInvariants()
            try await streams.delete("a")
            try await streams.expectInvariants()
            try await eventually {
                await nodes[0].report().groups.filter {
                    ["streams.coordinator", "streams.partitions/0"].contains($0.name)
                }.map(\.replica.entries) == [0, 0]
            }
        }
    }

    @Test("Wrong names and settings are refused")
    func refusals() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            await #expect(throws: StreamError.invalidName("a b")) { try await streams.stream("a b", of: Int.self) }
            await #expect(throws: StreamError.invalidPartitionCount(0)) {
                try await streams.stream("a", of: Int.self, partitions: 0)
            }
            await #expect(throws: StreamError.invalidRetention) {
                try await streams.stream("a", of: Int.self, retention: Retention(records: 0))
            }
            var limited = Retention.compacted
            limited.bytes = 1
            await #expect(throws: StreamError.self) { try await streams.stream("a", of: Int.self, retention: limited) }
            #expect(try await streams.list().isEmpty)
            let compacted = try await streams.stream("a", of: Int.self, retention: .compacted)
            await #expect(throws: StreamError.self) { try await streams.grow(compacted.topic, to: 2, isTrial: false) }
            let grown = try await streams.stream("b", of: Int.self)
            try await grown.grow(toPartitions: 2)
            await #expect(throws: grown.topic.growthWithCompaction) { try await grown.setRetention(.compacted) }
        }
    }

    @Test("A name that differs from another only in its normalization gets neither its positions nor its producer")
    func normalization() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self)
            let composed = "\u{E9}"
            let decomposed = "e\u{301}"
            try await streams.commit(
                [(stream.topic[0], 1, "")], as: .init(group: composed, member: "", generation: -1, instance: nil))
            _ = try await streams.initialize(composed, timeout: 1000, known: nil)
            let refusal = StreamError.ambiguousName(decomposed)
            await #expect(throws: refusal) { try await stream.positions(of: decomposed) }
            await #expect(throws: refusal) { try await streams.deleteGroup(decomposed) }
            await #expect(throws: refusal) { try await streams.initialize(decomposed, timeout: 1000, known: nil) }
            #expect(try await stream.positions(of: composed) == [0: 1])
        }
    }

    @Test("A partition that moves takes more producers along than one part has")
    func moveOfManyProducers() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await nodes[0].streams(options: GroupOptions())
            let stream = try await streams.stream("a", of: Int.self, partitions: 2)
            let appends = (0...LogLimits.removalsMax + 1).map {
                Append(batch: RecordBatch.bytes(ofValue: [49]), id: WriteID(producer: "p\($0)", sequence: 1))
            }
            func offsets() async throws -> [Int] {
                try await streams.append(appends, to: appends.map { _ in stream.topic[1] }).map { try $0.get().offset }
            }
            #expect(try await offsets() == Array(appends.indices))
            try await streams.resize(toShards: 2)
            try await eventually { try await streams.topic("a").homes == [0, 1] }
            #expect(try await offsets() == Array(appends.indices))
        }
    }

    @Test("A heartbeat of the `consumer` protocol is an update only if it changes its group, which follows its topics")
    func incrementalGroup() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            var epoch = IncrementalGroup.Heartbeat.joining
            func assignment() async throws -> [Int]? {
                var heartbeat = IncrementalGroup.Heartbeat(member: "m", epoch: epoch, client: "", host: "")
                if epoch == IncrementalGroup.Heartbeat.joining { heartbeat.topics = ["a"] }
                let answer = try await streams.heartbeat(heartbeat, in: "g")
                epoch = answer.epoch
                return answer.assignment?.map(\.index)
            }
            #expect(try await assignment() == [])
            let stream = try await streams.stream("a", of: Int.self)
            #expect(try await assignment() == [0])
            try await streams.grow(stream.topic, to: 2, isTrial: false)
            #expect(try await assignment() == [0, 1])

            let updates = try await streams.coordinator.group.status().updates
            for _ in 0..<10 { #expect(try await assignment() == nil) }
            #expect(try await streams.coordinator.group.status().updates == updates)
            await #expect(throws: StreamError.groupInUse("g")) { try await streams.deleteGroup("g") }
            await #expect(throws: StreamError.unknownMember) {
                try await streams.commit([(stream.topic[0], 1, "")], as: .init(group: "g", member: "", generation: -1))
            }

            try await streams.delete("a")
            #expect(try await assignment() == [])
            try await streams.coordinator.expire(["m"], in: "g")
            await #expect(throws: StreamError.unknownMember) { try await assignment() }
            try await streams.expectInvariants()
        }
    }

    @Test(
        "After backups of different moments, a shard that is ahead serves, and a shard that lacks a partition says so")
    func backupsOfDifferentMoments() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes, shards: 2)[0]
            let stream = try await streams.stream("a", of: Int.self)
            var later = stream.topic
            later.revision += 1
            try await streams.router.shard(0).adopt([later], asShard: 0)
            #expect(try await stream.append(1).offset == 0)

            later = stream.topic
            later.revision += 1
            later.homes = [1]
            later.moved = [0]
            try await streams.coordinator.catchUp(with: later)
            await #expect(throws: StreamError.partitionNotRestored(0, stream: "a")) { try await stream.offsets() }
        }
    }

    @Test("The members of a group share the partitions, and a member that leaves hands over its exact positions")
    func consumerGroups() async throws {
        try await withCluster(of: 2) { nodes in
            let streams = try await hostStreams(on: nodes)
            let stream = try await streams[0].stream("a", of: Int.self, partitions: 4)
            let seen = Seen()
            func member(_ number: Int) -> Task<Void, any Error> {
                Task {
                    try await streams[number].stream("a", of: Int.self).consume(in: "g") { event in
                        if case .record(let record) = event {
                            seen.values.withLock { $0.append((number, record.value)) }
                        }
                    }
                }
            }
            func write(_ values: Range<Int>, members count: Int) async throws {
                try await eventually {
                    try await streams[0].group("g").map { $0.phase == .stable && $0.members.count == count } == true
                }
                try await stream.append(contentsOf: values.map { ("\($0)", $0) })
                try await eventually { seen.values.withLock { $0.count } >= values.upperBound }
                try await streams[0].expectInvariants()
            }
            let first = member(0)
            try await write(0..<100, members: 1)
            let second = member(1)
            try await write(100..<200, members: 2)
            first.cancel()
            try await write(200..<300, members: 1)
            await #expect(throws: StreamError.groupInUse("g")) { try await streams[0].deleteGroup("g") }
            second.cancel()
            _ = await second.result
            let values = seen.values.withLock { $0 }
            #expect(values.map(\.value).sorted() == Array(0..<300) && Set(values[100..<200].map(\.member)) == [0, 1])
            #expect(try await stream.positions(of: "g").values.reduce(0, +) == 300)
        }
    }

    @Test("A member whose stream is deleted and created again leaves no position in the new stream")
    func recreation() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self)
            try await stream.append(1)
            await #expect(throws: StreamError.noSuchStream("a")) {
                try await stream.consume(in: "g") { _ in
                    try await streams.delete("a")
                    try await streams.stream("a", of: Int.self).append(2)
                }
            }
            #expect(try await streams.stream("a", of: Int.self).positions(of: "g").isEmpty)
        }
    }

    @Test(
        "Deleting a stream begins a rebalance, and its subscribers are removed only if the name comes back before that ends"
    )
    func deletionEndsGenerations() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            for name in ["a", "b", "c"] { _ = try await streams.stream(name, of: Int.self) }
            let membership = try await streams.settle(
                streams.member(
                    subscribingTo: ["a", "b"] + (0..<5000).map { String(repeating: "x", count: 100) + "\($0)" }))
            try await streams.delete("c")
            try await streams.heartbeat(membership)
            try await streams.delete("a")
            await #expect(throws: StreamError.rebalancing) { try await streams.heartbeat(membership) }
            #expect(try await streams.sync(membership, [:]) == [1])
            try await streams.commit([(streams.topic("b")[0], 0, "")], as: membership)
            _ = try await streams.stream("a", of: Int.self)
            await #expect(throws: StreamError.unknownMember) { try await streams.heartbeat(membership) }
        }
    }

    @Test(
        "A static member that restarts fences its former self, and causes a rebalance only if its topics have changed")
    func staticMembers() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            var memberships: [ConsumerGroup.Membership] = []
            for topic in ["a", "a", "b"] {
                memberships.append(try await streams.settle(streams.member(subscribingTo: [topic], instance: "i")))
            }
            #expect(memberships.map(\.generation) == [1, 1, 2])
            await #expect(throws: StreamError.fencedInstance) { try await streams.heartbeat(memberships[1]) }
            try await streams.leave("g", member: "", instance: "i")
            #expect(try await streams.group("g") == nil)
        }
    }

    @Test("Heartbeats and unchanged commits keep a member without any update, and a silent member is removed")
    func heartbeats() async throws {
        try await withCluster(of: 2) { nodes in
            let streams = try await hostStreams(on: nodes)[1]
            let position = (try await streams.stream("a", of: Int.self).topic[0], 0, "")
            let membership = try await streams.settle(streams.member(subscribingTo: ["a"], sessionTimeout: 3000))
            try await streams.commit([position], as: membership)
            let updates = try await streams.coordinator.group.status().updates
            for _ in 0..<50 {
                try await streams.heartbeat(membership)
                try await streams.commit([position], as: membership)
                try await Task.sleep(for: .milliseconds(100))
            }
            #expect(try await streams.coordinator.group.status().updates == updates)
            try await eventually { try await streams.group("g")?.phase == .empty }
        }
    }

    @Test("The positions of a group go when the group has been empty for a week")
    func idleGroups() async throws {
        try await withTestCluster(of: 1) { cluster in
            let streams = try await hostStreams(on: [cluster["a"]])[0]
            let stream = try await streams.stream("a", of: Int.self)
            try await streams.commit([(stream.topic[0], 0, "")], as: .outsider)
            try await cluster.advanceClock(by: .seconds(6 * 86_400))
            try await streams.coordinator.removeIfIdle("g")
            #expect(try await stream.positions(of: "g") == [0: 0])
            try await eventually {
                try await cluster.advanceClock(by: .seconds(86_400))
                return try await stream.positions(of: "g").isEmpty
            }
        }
    }

    @Test("The group of a Swift consumer keeps its positions however long it is unused")
    func idleSwiftGroup() async throws {
        struct Enough: Error {}
        try await withTestCluster(of: 1) { cluster in
            let streams = try await hostStreams(on: [cluster["a"]])[0]
            let stream = try await streams.stream("a", of: Int.self)
            for value in 1...2 { try await stream.append(value) }
            await #expect(throws: Enough.self) {
                try await stream.consume(in: "g") {
                    if case .record(let record) = $0, record.value == 2 { throw Enough() }
                }
            }
            try await cluster.advanceClock(by: .seconds(30 * 86_400))
            try await streams.coordinator.removeIfIdle("g")
            #expect(try await stream.positions(of: "g") == [0: 1])
            try await streams.deleteGroup("g")
            #expect(try await stream.positions(of: "g").isEmpty)
        }
    }

    @Test("A reader gets the partitions that are added, and a write that is repeated after the growth is stored once")
    func growth() async throws {
        try await withCluster(of: 3) { nodes in
            let streams = try await hostStreams(on: nodes, shards: 2)
            let stream = try await streams[0].stream("a", of: Int.self)
            var reader = try await streams[1].stream("a", of: Int.self).records().makeAsyncIterator()
            let first = try await stream.append(1, key: "abc", id: WriteID(producer: "p", sequence: 1))
            #expect(try await reader.next()?.text == "0 1")
            let idle = try await streams[2].stream("a", of: Int.self)
            for _ in 0..<2 { try await stream.grow(toPartitions: 2) }
            #expect(try await stream.append(1, key: "abc", id: WriteID(producer: "p", sequence: 1)) == first)
            #expect(try await idle.append(2, key: "abc").partition == 1)
            #expect(try await reader.next()?.text == "0 2")
        }
    }

    @Test("Members that join at the same time all get a generation, and no error")
    func joiningTogether() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            var ids: [String] = []
            for _ in 0..<10 { ids.append(try await streams.newMember(for: "test")) }
            try await withThrowingDiscardingTaskGroup { tasks in
                for id in ids {
                    let member = ConsumerGroup.Member(
                        id: id, client: "", host: "", kind: "c", strategies: [.init("r", subscription: [])],
                        sessionTimeout: 60_000, rebalanceTimeout: 0)
                    tasks.addTask {
                        _ = try await streams.join("g", as: member)
                        try await streams.leave("g", member: id, instance: nil)
                    }
                }
            }
        }
    }

    private final class Seen: Sendable { let values = Mutex<[(member: Int, value: Int)]>([]) }

    @Test("An actor gets each record exactly once, through the death of a member and a restart of all")
    func actors() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            func host() async throws -> RecordStream<Int> {
                try await hostStreams(on: cluster.names.map { try cluster[$0] }, durability: .everyMember)[1].stream(
                    "a", partitions: 2)
            }
            let ledger = try await cluster.host("ledger") { Ledger(actorSystem: $0) }
            var stream = try await host()
            var places = try await stream.append(contentsOf: (0..<700).map { ("\($0)", $0) })
            try await stream.addConsumer("ledger", calling: ledger["b"])
            try await stream.streams.expectInvariants()
            try await cluster.crash(["a"])
            places += try await stream.append(contentsOf: (700..<1400).map { ("\($0)", $0) })
            try await cluster.restart()
            stream = try await host()
            try await stream.addConsumer("ledger", calling: ledger["b"])
            places.append(try await stream.append(1400))
            try await stream.streams.expectInvariants()
            let expected = Dictionary(grouping: places.enumerated(), by: \.element.partition).mapValues {
                $0.map { "\($1.offset) \($0)" }
            }
            #expect(try await ledger["c"].group.wait(timeout: .seconds(60)) { $0.all(after: 1401) } == expected)
            // A removed consumer has lost its positions, so it begins again.
            try await stream.removeConsumer("ledger")
            try await stream.addConsumer("ledger", calling: ledger["b"])
            let twice = expected.mapValues { $0 + $0 }
            #expect(try await ledger["c"].group.wait(timeout: .seconds(60)) { $0.all(after: 2802) } == twice)
            try await stream.streams.expectInvariants()
        }
    }

    @Test("A reader and a consumer get the records that were appended while their node was excluded")
    func readersOutliveARejoining() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let hosts = try await hostStreams(on: cluster.names.map { try cluster[$0] }, durability: .everyMember)
            let written: RecordStream<Int> = try await hosts[0].stream("a", partitions: 1)
            let read: RecordStream<Int> = try await hosts[2].stream("a", partitions: 1)
            let (values, sink) = AsyncThrowingStream.makeStream(of: String.self)
            let reading = Task {
                defer { sink.finish() }
                for try await case .record(let record) in try await read.records(from: .earliest) {
                    sink.yield("read \(record.value)")
                }
            }
            let consuming = Task<Void, any Error> {
                defer { sink.finish() }
                try await read.consume(in: "g") { event in
                    if case .record(let record) = event { sink.yield("consumed \(record.value)") }
                }
            }
            defer { for task in [reading, consuming] { task.cancel() } }
            var seen = Set<String>()
            var iterator = values.makeAsyncIterator()
            _ = try await written.append(1)
            while seen.count < 2, let value = try await iterator.next() { seen.insert(value) }
            try await cluster.partition(["c"])
            _ = try await written.append(2)
            try await cluster.heal()
            while seen.count < 4, let value = try await iterator.next() { seen.insert(value) }
            #expect(seen == ["read 1", "read 2", "consumed 1", "consumed 2"])
        }
    }
}
