@_spi(Services) import LockstepShards
import LockstepTesting
import Synchronization
import Testing

@Replicated
private distributed actor Desk {
    enum Change: Codable, Sendable, Equatable { case booked(Int) }
    enum Effect: Codable, Sendable { case mail(Int) }

    private var seats: [Int] = []
    private var names = ReplicatedMap<Int, String>()
    private var reminded: [Int] = []

    /// Changes first, and checks last.
    distributed func book(_ seat: Int) throws(Refused) {
        seats.append(seat)
        names[seat] = "guest"
        timer("reminder", after: .seconds(60)).remind(seat)
        call(Desk.Handle(named: "copy")).remind(seat)
        perform(.mail(seat))
        publish(.booked(seat))
        if seat < 0 { throw Refused() }
    }

    distributed func remind(_ seat: Int) { reminded.append(seat) }

    @Query distributed func state() -> [[Int]] { [seats, Array(names.keys).sorted(), reminded] }
}

@Replicated
private distributed actor Table {
    private var cents = KeyedMap<String, Int>()

    @Keyed(by: "account") distributed func order(for account: String) { call(Desk.Handle(named: "desk")).book(-1) }

    func effectFailed(_ failure: EffectFailure) {
        credit("a", -5)
        credit("fees", 5)
    }

    @Keyed(by: "account") distributed func add(_ amount: Int, to account: String) {
        cents[account, default: 0] += amount
    }

    @Keyed(by: "payer", "payee")
    distributed func transfer(from payer: String, to payee: String) {
        cents[payer, default: 0] -= 10
        timer(after: .zero).add(1, to: payer)
        credit(payee, 9)
        credit("fees", 1)
    }

    private func credit(_ account: String, _ amount: Int) { cents[account, default: 0] += amount }

    @Query distributed func total() -> Int { cents.values.reduce(0, +) }
}

/// A value that refuses more than three names when it is decoded.
private struct Tags: Codable, Sendable {
    var names: [String] = []

    init() {}

    init(from decoder: any Decoder) throws {
        names = try decoder.container(keyedBy: CodingKeys.self).decode([String].self, forKey: .names)
        if names.count > 3 { throw Refused() }
    }
}

@Replicated
private distributed actor Profile {
    private var tags = Tags()

    distributed func tag() { tags.names.append("tag") }

    @Query distributed func count() -> Int { tags.names.count }
}

@Replicated(key: String.self)
private distributed actor Stock {
    private var pieces = 0
    private var tags = Tags()

    @discardableResult
    distributed func receive(_ count: Int) -> Int {
        pieces += count
        return pieces
    }

    distributed func take(_ count: Int) throws {
        pieces -= count
        timer("refund", after: .seconds(1)).receive(1000)
        if pieces < 0 { throw Refused() }
        cancelTimer("refund")
    }

    @Keyed(by: "sources")
    distributed func refill(_ count: Int, from sources: [String]) {
        for source in sources where (try? withActor(source) { try $0.take(count) }) != nil { return pieces += count }
    }

    distributed func tag() { tags.names.append("tag") }

    @Keyed(by: "other")
    distributed func give(to other: String) {
        pieces -= 1
        withActor(other) {
            $0.pieces += 1
            $0.tag()
        }
    }
}

@Wire private struct Label: Codable, Sendable { var tags = Tags() }

/// Has tags in each kind of variable.
@Replicated(key: String.self)
private distributed actor Shelf {
    enum Place: CaseIterable, Codable { case optional, array, dictionary, nested, wire }

    private var optional: Tags? = Tags()
    private var array = [Tags(), Tags()]
    private var dictionary = ["a": Tags(), "b": Tags()]
    private var nested = [[Tags()]]
    private var label = Label()

    distributed func tag(_ place: Place) {
        switch place {
        case .optional: optional?.names.append("tag")
        case .array: array[1].names.append("tag")
        case .dictionary: dictionary["b"]?.names.append("tag")
        case .nested: nested[0][0].names.append("tag")
        case .wire: label.tags.names.append("tag")
        }
    }
}

@Replicated
private distributed actor TaggedTable {
    private var entries = KeyedMap<String, Tags>()

    @Keyed(by: "keys") distributed func tag(_ keys: [String]) {
        for key in keys { entries[key, default: Tags()].names.append("tag") }
    }

    @Query @Keyed(by: "key") distributed func count(of key: String) -> Int { entries[key]?.names.count ?? 0 }
}

@Replicated(key: String.self)
private distributed actor Room {
    enum Change: Codable, Sendable, Equatable { case moved(Int) }

    private var players: [String] = []

    @Creates distributed func begin(_ players: [String]) { self.players = players }

    distributed func move(_ move: Int) -> String {
        publish(.moved(move))
        return players[move % 2]
    }

    @Keyed(by: "other") distributed func visit(_ other: String) -> String { withActor(other) { $0.players[0] } }

    distributed func close() { delete() }

    @Query distributed func playerCount() -> Int { players.count }

    @Query distributed func cursor() -> ChangeCursor { changeCursor }
}

/// With two shards, the keys "a" and "b" are in different shards.
@Suite("A call that fails changes nothing", .timeLimit(.minutes(2)))
struct RollbackTests {
    @Test("An update of an actor without a key that throws leaves no change, timer, call, effect or published change")
    func group() async throws {
        try await withTestCluster(of: 1) { cluster in
            let mails = Mutex<[Int]>([])
            let desk = try await cluster.host(
                "desk",
                performing: { effect, _ in
                    if case .mail(let seat) = effect { mails.withLock { $0.append(seat) } }
                }
            ) { Desk(actorSystem: $0) }["a"]
            let copy = try await cluster.host("copy") { Desk(actorSystem: $0) }["a"]
            var changes = desk.group.changes.makeAsyncIterator()
            try await desk.book(1)
            await #expect(throws: Refused()) { try await desk.book(-1) }
            try await cluster.advanceClock(by: .seconds(120))
            #expect(try await desk.state() == [[1], [1], [1]])
            #expect(try await copy.state() == [[], [], [1]])
            #expect(mails.withLock { $0 } == [1])
            try await desk.book(2)
            for seat in [1, 2] {
                guard case .change(let change, _)? = try await changes.next() else { throw Refused() }
                #expect(change == .booked(seat))
            }
        }
    }

    @Test("A method of a keyed map that uses a key without naming it changes nothing", arguments: [1, 2])
    func unnamedKey(shards: Int) async throws {
        try await withTestCluster(of: 1) { cluster in
            let table = try await cluster["a"].host("table", shards: shards) { Table(actorSystem: $0) }
            try await table.add(100, to: "a")
            #expect(await code { try await table.transfer(from: "a", to: "b") } == .keyNotNamed)
            try await cluster.advanceClock(by: .seconds(1))
            #expect(try await table.all.total().reduce(0, +) == 100)
        }
    }

    @Test("A handler of a keyed map that uses a key without naming it changes nothing")
    func unnamedKeyInHandler() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await cluster.host("desk", performing: { _, _ in }) { Desk(actorSystem: $0) }
            let table = try await cluster["a"].host("table", shards: 1) { Table(actorSystem: $0) }
            try await table.order(for: "a")
            try await cluster.advanceClock(by: .seconds(1))
            #expect(try await table.all.total() == [0])
        }
    }

    @Test(
        "A closure of withActor that throws is rolled back, although the method catches its error", arguments: [1, 2])
    func caughtError(shards: Int) async throws {
        try await withTestCluster(of: 1) { cluster in
            let stocks = try await cluster["a"].host("stocks", shards: shards) { Stock(actorSystem: $0) }
            for (key, count) in [("a", 1), ("b", 2), ("c", 10)] { try await stocks[key].receive(count) }
            try await stocks["a"].refill(5, from: ["a", "b", "c"])
            try await cluster.advanceClock(by: .seconds(2))
            for (key, count) in [("a", 6), ("b", 2), ("c", 5)] { #expect(try await stocks[key].receive(0) == count) }
        }
    }

    @Test("An update whose new state cannot be decoded fails whole", arguments: [1, 2])
    func undecodableActor(shards: Int) async throws {
        try await withTestCluster(of: 1) { cluster in
            let stocks = try await cluster["a"].host("stocks", shards: shards) { Stock(actorSystem: $0) }
            for _ in 0..<3 { try await stocks["b"].tag() }
            #expect(await code { try await stocks["b"].tag() } == .encodingFailed)
            #expect(await code { try await stocks["a"].give(to: "b") } == .encodingFailed)
            for key in ["a", "b"] { #expect(try await stocks[key].receive(0) == 0) }
        }
    }

    @Test("An update fails if the value that cannot be decoded is inside an optional, a collection or a fast struct")
    func undecodableInside() async throws {
        try await withTestCluster(of: 1) { cluster in
            let shelf = try await cluster["a"].host("shelves") { Shelf(actorSystem: $0) }["a"]
            for place in Shelf.Place.allCases {
                for _ in 0..<3 { try await shelf.tag(place) }
                #expect(await code { try await shelf.tag(place) } == .encodingFailed, "\(place)")
            }
        }
    }

    @Test("A state without a key that cannot be decoded replaces no log, so the node starts again")
    func undecodableGroup() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            var profile = try await cluster["a"].host("profile", options: cluster.usualOptions) {
                Profile(actorSystem: $0)
            }
            for _ in 0..<4 { try await profile.tag() }
            let error = await #expect(throws: LockstepError.self) { try await profile.group.takeSnapshot() }
            #expect(error?.message.contains("\"tags\"") == true)
            profile = try await cluster.restart("a").host("profile", options: cluster.usualOptions) {
                Profile(actorSystem: $0)
            }
            #expect(try await profile.count() == 4)
        }
    }

    @Test("A watcher of a key is told that it has lagged if the shards have begun anew")
    func watcherOfLostHistory() async throws {
        try await withTestCluster(of: 1) { cluster in
            var room = try await cluster["a"].host("rooms", shards: 1) { Room(actorSystem: $0) }["a"]
            try await room.begin(["ann", "bob"])
            let cursor = try await room.cursor()
            _ = try await room.move(1)
            room = try await cluster.restart("a").host("rooms", shards: 1) { Room(actorSystem: $0) }["a"]
            try await room.begin(["ann", "bob"])
            _ = try await room.move(2)
            guard case .lagged? = try await room.changes(after: cursor).first(where: { _ in true }) else {
                throw Refused()
            }
        }
    }

    @Test("A call across shards fails whole if an entry of a keyed map could not return to its shard")
    func undecodableEntry() async throws {
        try await withTestCluster(of: 1) { cluster in
            let table = try await cluster["a"].host("table", shards: 2) { TaggedTable(actorSystem: $0) }
            for _ in 0..<3 { try await table.tag(["a", "b"]) }
            #expect(await code { try await table.tag(["a", "b"]) } == .encodingFailed)
            for key in ["a", "b"] { #expect(try await table.count(of: key) == 3) }
        }
    }

    @Test("The methods of an actor that must be created throw for an unknown key")
    func creation() async throws {
        try await withTestCluster(of: 1) { cluster in
            let rooms = try await cluster["a"].host("rooms", shards: 2) { Room(actorSystem: $0) }
            try await rooms["a"].begin(["ann", "bob"])
            #expect(try await rooms["a"].move(1) == "bob")
            #expect(await code { _ = try await rooms["b"].move(1) } == .noSuchActor)
            #expect(await code { _ = try await rooms["b"].playerCount() } == .noSuchActor)
            #expect(await code { _ = try await rooms["a"].visit("b") } == .noSuchActor)
            try await rooms["b"].begin([])
            #expect(try await rooms["b"].playerCount() == 0)
            try await rooms["a"].close()
            #expect(await code { _ = try await rooms["a"].move(1) } == .noSuchActor)
        }
    }

    @Test("A watcher continues exactly after the cursor of a query, and a group's cursor is refused")
    func watcher() async throws {
        try await withTestCluster(of: 1) { cluster in
            let room = try await cluster["a"].host("rooms", shards: 2) { Room(actorSystem: $0) }["a"]
            try await room.begin(["ann", "bob"])
            for move in [1, 2] {
                let cursor = try await room.cursor()
                _ = try await room.move(move)
                guard case .change(let change, _)? = try await room.changes(after: cursor).first(where: { _ in true })
                else {
                    throw Refused()
                }
                #expect(change == .moved(move))
            }
            #expect(await code { _ = try await room.changes(after: .end(of: 3)) } == .invalid)
        }
    }
}
