import LockstepCollections
import LockstepCoreTesting
import LockstepLog
import Synchronization
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepEngine

/// Returns different texts of a thousand bytes.
private func texts(_ count: Int) -> [String] { (0..<count).map { "\($0)" + String(repeating: "x", count: 1000) } }

@Wire
struct LongKey: Codable, Hashable, Sendable {
    let list: ReplicatedArray<String>

    func hash(into hasher: inout Hasher) { hasher.combine(list.digest) }
}

@Replicated
distributed actor Queues {
    private var queues = ReplicatedSortedMap<Int, ReplicatedArray<String>>()
    private var indexes: ReplicatedMap<String, Int>? = nil

    distributed func add(_ count: Int, to keys: [Int]) {
        for key in keys { queues[key, default: ReplicatedArray()] += texts(count) }
    }

    distributed func index(_ count: Int) { indexes = texts(count).reduce(into: ReplicatedMap()) { $0[$1] = $1.count } }
}

@Suite("Long collections inside the values of a snapshot", .timeLimit(.minutes(2)))
struct NestedCollectionTests {
    private struct Folder: Codable, Sendable {
        var name = "folder"
        var lists: [ReplicatedArray<String>?]
        var members: ReplicatedSet<String>
        var byName: ReplicatedMap<String, ReplicatedArray<String>>
    }

    /// A value whose encoder packs a collection into bytes.
    private struct Packed: Codable, Sendable {
        let list: ReplicatedArray<String>

        init(_ list: ReplicatedArray<String>) { self.list = list }
        init(from decoder: any Decoder) throws { list = try WireReader.value(in: [UInt8](from: decoder)) }
        func encode(to encoder: any Encoder) throws { try WireWriter.bytes(of: list).encode(to: encoder) }
    }

    /// A value whose decoder reads its collection twice.
    private struct ReadTwice: Codable, Sendable {
        let list: ReplicatedArray<String>

        init(_ list: ReplicatedArray<String>) { self.list = list }

        init(from decoder: any Decoder) throws {
            _ = try decoder.container(keyedBy: CodingKeys.self).decode(ReplicatedArray<String>.self, forKey: .list)
            list = try decoder.container(keyedBy: CodingKeys.self).decode(ReplicatedArray<String>.self, forKey: .list)
        }
    }

    private struct Counted: Codable, Sendable {
        static let encodings = Atomic(0)

        func encode(to encoder: any Encoder) throws {
            Self.encodings.add(1, ordering: .relaxed)
            try texts(1)[0].encode(to: encoder)
        }
    }

    private let list = ReplicatedArray(texts(1200))

    private func stream(_ value: some Codable & Sendable, to send: @escaping @Sendable (StateChunk) -> Void) throws {
        var writer = StateWriter()
        writer.write(value, named: "value")
        try writer.finish().write(
            to: OutgoingState(messages: StateChunk.Slots(count: .max, size: 4096), send: send))
    }

    /// Expects that the chunks have the usual encoding of a value, and that the value can be read from them.
    private func expectRoundTrip<Value: Codable & Sendable>(_ value: Value) throws {
        func arriving() throws -> StateStream {
            let incoming = IncomingState { _ in }
            try stream(value, to: incoming.put)
            return StateStream(incoming)
        }
        let usual = try WireWriter.bytes(of: value)
        let hasUsualBytes = try arriving().bytes(of: "value") == usual
        let decoded: Value? = try arriving().read("value")
        let isEqual = try decoded.map { try WireWriter.bytes(of: $0) } == usual
        #expect(hasUsualBytes && isEqual)
    }

    @Test("Lists, sets and maps at any depth have the bytes that they have in one piece")
    func sameBytes() throws {
        try expectRoundTrip([list, [], list])
        try expectRoundTrip(
            Folder(
                lists: [nil, list], members: ReplicatedSet(texts(1500)), byName: ["b": list, "a": ["short"], "c": list])
        )
        try expectRoundTrip([ReplicatedSet([String(repeating: "x", count: 1 << 19)])])
    }

    @Test("A long collection may be a key, be packed by its encoder, or be decoded twice")
    func unusualPlaces() throws {
        let keys = (0..<3).map { LongKey(list: ReplicatedArray(["\($0)"] + texts(1200))) }
        try expectRoundTrip([Set(keys)])
        try expectRoundTrip([ReplicatedSet(keys)])
        try expectRoundTrip([Dictionary(uniqueKeysWithValues: zip(keys, 0...))])
        try expectRoundTrip(Packed(list))
        try expectRoundTrip(ReadTwice(list))
    }

    @Test("The chunks of a long list leave while the list is encoded")
    func streams() throws {
        let mostAtOnce = Atomic(0)
        let jobs = ReplicatedArray(Array(repeating: Counted(), count: 3000))
        Counted.encodings.store(0, ordering: .relaxed)
        try stream(["jobs": jobs]) { _ in
            mostAtOnce.max(Counted.encodings.exchange(0, ordering: .relaxed), ordering: .relaxed)
        }
        let most = mostAtOnce.load(ordering: .relaxed)
        #expect((1..<300).contains(most))
    }

    @Test("A reader never has to join the chunks of two long entries")
    func boundaries() throws {
        var writer = StateWriter()
        writer.write(ReplicatedArray([list, list, list]), named: "lists")
        let ends = Atomic(0)
        let outgoing = OutgoingState(messages: StateChunk.Slots(count: .max, size: 1 << 16)) {
            if !$0.goesOn { ends.add(1, ordering: .relaxed) }
        }
        try writer.finish().write(to: outgoing)
        let count = ends.load(ordering: .relaxed)
        #expect(count == 4)
    }

    @Test("A restart merges deltas whose long entries were kept, replaced and added")
    func deltas() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let queues = try await cluster.host("queues") { Queues(actorSystem: $0) }
            try await queues["a"].add(1, to: Array(0..<2000))
            try await queues["a"].index(400)
            for keys in [[0, 500, 501, 502, 1000, 1999], [501], [7, 3000]] {
                try await queues["a"].add(600, to: keys)
                try await queues["a"].group.takeSnapshot()
            }
            let log = try #require(try cluster["a"].lifecycle.incarnation.registry.pollers.log)
            #expect(log.store.manifest.groups["queues"]?.snapshots.last?.layers.count == 3)
            let before = try await queues["a"].group.stateHash()
            try await cluster.restart()
            try await queues["a"].group.wait { _ in true }
            #expect(try await queues["a"].group.stateHash() == before)
        }
    }
}
