import LockstepStorage
import LockstepTesting
import Testing

enum InMemory {
    struct Note: Codable {
        var text: String
        var rank: Int?
    }

    @Replicated(level: 1)
    distributed actor Notes {
        private var notes = ReplicatedMap<Int, Note>()

        distributed func add(_ keys: Range<Int>) { for key in keys { notes[key] = Note(text: text(for: key)) } }
        @Query distributed func count() -> Int { notes.count { $1.text == text(for: $0) } }
    }
}

enum OnDisk {
    struct Note: Codable {
        var text: String
        var rank: Int?
    }

    @Replicated(level: 2)
    distributed actor Notes {
        private var notes = StoredMap<Int, Note>()

        distributed func add(_ keys: Range<Int>) { for key in keys { notes[key] = Note(text: text(for: key)) } }
        @Query distributed func count() -> Int { notes.count { $1.text == text(for: $0) } }
    }
}

enum WithoutRank {
    struct Note: Codable {
        var text: String
    }

    @Replicated(level: 3)
    distributed actor Notes {
        private var notes = StoredMap<Int, Note>()

        distributed func add(_ keys: Range<Int>) { for key in keys { notes[key] = Note(text: text(for: key)) } }
        @Query distributed func count() -> Int { notes.count { $1.text == text(for: $0) } }
    }
}

enum WithTextRank {
    struct Note: Codable {
        var text: String
        var rank: String?
    }

    @Replicated(level: 4)
    distributed actor Notes {
        private var notes = StoredMap<Int, Note>()

        distributed func add(_ keys: Range<Int>) { for key in keys { notes[key] = Note(text: text(for: key)) } }
        @Query distributed func count() -> Int { notes.count { $1.text == text(for: $0) } }
    }
}

@Replicated
distributed actor Prices {
    /// A type that can encode values which it cannot decode.
    struct Price: Codable {
        let cents: Int

        init(_ cents: Int) { self.cents = cents }
        init(from decoder: any Decoder) throws { cents = try Int(UInt(from: decoder)) }

        func encode(to encoder: any Encoder) throws { try cents.encode(to: encoder) }
    }

    private var prices = StoredMap<String, Price>()

    distributed func set(_ cents: Int) { prices["bolt"] = Price(cents) }
    @Query distributed func cents() -> Int? { prices["bolt"]?.cents }
}

@Suite("The types of stored rows", .timeLimit(.minutes(2)))
struct StoredUpgradeTests {
    @Test("A rolling upgrade moves a map from memory to disk")
    func conversion() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let former = try await cluster.host("archive") { InMemory.Notes(actorSystem: $0) }
            try await former["a"].add(0..<500)
            for name in cluster.names { try await former[name].group.takeSnapshot() }
            let notes = try await cluster.upgrade(former) { OnDisk.Notes(actorSystem: $0) }
            try await notes["a"].add(500..<501)
            for name in cluster.names { try await notes[name].group.takeSnapshot() }
            #expect(try !databaseFiles(named: ".sst", in: cluster.directory(of: "a")).isEmpty)
            try await cluster.restart()
            for name in cluster.names { #expect(try await notes[name].count() == 501) }
        }
    }

    @Test("A release that cannot read the rows of the release before the last is refused")
    func earlierForms() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let first = try await cluster.host("archive") { OnDisk.Notes(actorSystem: $0) }
            try await first["a"].add(0..<10)
            try await first["a"].group.takeSnapshot()
            let second = try await cluster.upgrade(first) { WithoutRank.Notes(actorSystem: $0) }
            try await second["a"].group.takeSnapshot()
            let error = await #expect(throws: LockstepError.self) {
                try await cluster.upgrade(second) { WithTextRank.Notes(actorSystem: $0) }
            }
            #expect(error?.message.contains("Note.rank") == true)
            #expect(try await second["a"].count() == 10)
        }
    }

    @Test("A value that cannot be decoded stops no replica, and only fails the snapshots until it is replaced")
    func unstorableValue() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let prices = try await cluster.host("prices") { Prices(actorSystem: $0) }["a"]
            try await prices.set(-1)
            let error = await #expect(throws: LockstepError.self) { try await prices.group.takeSnapshot() }
            #expect(error?.code == .encodingFailed)
            #expect(try await prices.cents() == -1)
            try await prices.set(1)
            try await prices.group.takeSnapshot()
        }
    }
}
