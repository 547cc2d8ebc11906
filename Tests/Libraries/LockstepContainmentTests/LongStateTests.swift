import LockstepTesting
import Synchronization
import Testing

@testable import LockstepShards

/// The number of times that a line was encoded. Only one test at a time uses it.
private let encodings = Atomic(0)
/// A value outside the actor, on which an update wrongly depends.
private let nextPrice = Atomic(0)

/// Has padding between its fields, whose bits a copy does not keep.
private struct Line: Codable, Sendable, Hashable {
    var isGift = false
    var item: String
    var price = 0

    private enum CodingKeys: CodingKey { case isGift, item, price }

    init(_ number: Int) { item = "an item with the number \(number)" }

    func encode(to encoder: any Encoder) throws {
        encodings.add(1, ordering: .relaxed)
        var fields = encoder.container(keyedBy: CodingKeys.self)
        try fields.encode(isGift, forKey: .isGift)
        try fields.encode(item, forKey: .item)
        try fields.encode(price, forKey: .price)
    }
}

private enum Edit: CaseIterable, Codable {
    case append, insert, change, changeTwo, removeFirst, removeMiddle, slide, changeEntry, removeEntry, changeOptional
    case count, countLater, moveToFront, removeFromSet

    /// The number of lines that are new or changed afterwards.
    var changedLines: Int {
        switch self {
        case .removeFirst, .removeMiddle, .removeEntry, .count, .countLater, .moveToFront, .removeFromSet: 0
        case .append, .insert, .change, .slide, .changeEntry, .changeOptional: 1
        case .changeTwo: 2
        }
    }
}

@Replicated(key: String.self, level: 2)
private distributed actor Cart {
    struct Order: Codable, Sendable { var lines: [Line] = [] }

    private var lines: [Line] = []
    private var byNumber: [Int: Line] = [:]
    private var saved: [Line]?
    private var wished: Set<Line> = []
    private var order = Order()
    private var visits = 0
    private var notes: [String] = []
    private var history = ReplicatedArray<Line>()
    @Since(2) private var later: [Line] = []

    distributed func fill(_ count: Int) {
        lines = (0..<count).map(Line.init)
        byNumber = Dictionary(uniqueKeysWithValues: zip(0..., lines))
        saved = lines
        wished = Set(lines)
        order.lines = lines
        notes = lines.map(\.item)
        history = ReplicatedArray(lines)
        later = lines
    }

    distributed func edit(_ edit: Edit) {
        visits += 1
        switch edit {
        case .append: lines.append(Line(-visits))
        case .insert: lines.insert(Line(-visits), at: 7)
        case .change: lines[20].price += 1
        case .changeTwo: for index in [3, 90] { lines[index].price += 1 }
        case .removeFirst: lines.removeFirst()
        case .removeMiddle: lines.remove(at: 50)
        case .slide: lines = lines.dropFirst() + [Line(-visits)]
        case .changeEntry: byNumber[5]?.price += 1
        case .removeEntry: byNumber[6] = nil
        case .changeOptional: saved?[5].isGift = true
        case .count: notes.append("visited")
        case .countLater: later.removeLast()
        case .moveToFront: lines.insert(lines.removeLast(), at: 0)
        case .removeFromSet: wished.remove(Line(visits))
        }
    }

    distributed func setWrongPrice() { lines[60].price = nextPrice.add(1, ordering: .relaxed).newValue }
}

@Suite("An actor by key with a long state", .serialized, .timeLimit(.minutes(2)))
struct LongStateTests {
    @Test("An update encodes the lines that it changes, once for the check and once for the hash, and no other line")
    func cost() async throws {
        try await withTestCluster(of: 1) { cluster in
            let cart = try await cluster["a"].host("carts") { Cart(actorSystem: $0) }["a"]
            try await cart.fill(200)
            for edit in Edit.allCases {
                encodings.store(0, ordering: .relaxed)
                try await cart.edit(edit)
                #expect(encodings.load(ordering: .relaxed) == 2 * edit.changedLines, "\(edit)")
            }
        }
    }

    @Test("An update does not encode the unchanged strings of a long array")
    func strings() throws {
        var notes = (0..<100).map { "a note with the number \($0)" }
        var hashes = VariableHashes()
        func append(_ note: String) throws {
            var renewed = VariableHashes()
            try renewed.note(notes + [note], at: 0, since: notes, hashes)
            notes.append(note)
            hashes = renewed
        }
        try append("first")
        try append("second")
        #expect(hashes.hash(of: notes, at: 0) == VariableHashes().hash(of: notes, at: 0))
        // A wrong hash stays only if its element is not encoded again.
        try #require(hashes.kept[0].ofElements.count == notes.count)
        hashes.kept[0].ofElements[50] = 0
        try append("third")
        #expect(hashes.kept[0].ofElements[50] == 0)
    }

    @Test("A replica that has received the state has the hash of the replicas that have run its updates")
    func transfer() async throws {
        try await withTestCluster(of: 3) { cluster in
            let carts = try await cluster.host("carts") { Cart(actorSystem: $0) }
            try await carts["a"]["a"].fill(100)
            for _ in 0..<2 {
                for edit in Edit.allCases { try await carts["a"]["a"].edit(edit) }
                try await cluster.crash(["c"])
                try await cluster.start(["c"])
                #expect(try await stateHashes(of: carts, in: cluster).count == 1)
                // The new replica now renews hashes that it has never kept.
                try await carts["a"]["a"].edit(.change)
                #expect(try await stateHashes(of: carts, in: cluster).count == 1)
            }
        }
    }

    @Test("The audit finds a replica that differs in one line of a long state")
    func audit() async throws {
        try await withTestCluster(of: 3) { cluster in
            var options = GroupOptions()
            options.auditInterval = 1
            options.onDivergence = .report
            let carts = try await cluster.host("carts", options: options) { Cart(actorSystem: $0) }["a"]
            let shard = try await carts.shards.shard(0).group
            try await carts["a"].fill(100)
            #expect(try await shard.status().divergence == nil)
            try await carts["a"].setWrongPrice()
            while try await shard.status().divergence == nil { try await carts["a"].edit(.count) }
        }
    }

    /// Returns the different hashes of the members' replicas, each after it has run all updates.
    private func stateHashes(of carts: TestGroup<Cart.Sharded>, in cluster: TestCluster) async throws -> Set<UInt64?> {
        var hashes: Set<UInt64?> = []
        for name in cluster.names {
            _ = try await carts[name].count
            hashes.insert(try await carts[name].shards.shard(0).group.status(hashingState: true).stateHash)
        }
        return hashes
    }
}
