import FoundationEssentials
import LockstepLog
import LockstepProcesses
import Testing

@testable import LockstepStorage

/// Some maps with a database, and without a node.
private final class Bench {
    let folder: TemporaryFolder
    let database: MapDatabase
    var maps = [StoredMap<Int, String>(), StoredMap()]

    init() throws {
        folder = try TemporaryFolder()
        database = try MapDatabase(DatabaseSite(files: [], in: LocalDisk(folder.path), isWritable: true))
        endUpdate()
    }

    private var properties: [StoredProperty] {
        StateWriter.storedProperties { writer in
            for (place, map) in maps.enumerated() { writer.write(map, named: "\(place)") }
        }
    }

    func endUpdate() { database.endEntry(of: properties, viewIndex: nil) }

    func beginCheckpoint() -> any DatabaseCheckpoint {
        endUpdate()
        return database.beginCheckpoint(of: properties)
    }

    /// Returns the sizes of a checkpoint's files.
    @discardableResult
    func checkpoint() throws -> [Int] {
        let checkpoint = beginCheckpoint()
        defer { withExtendedLifetime(checkpoint) {} }
        guard let files = try checkpoint.waitForFolder() else { return [] }
        return try files.list().map { try files.open($0, forWriting: false, isDirect: false).size() }
    }
}

extension StoredMap {
    fileprivate var auditHash: UInt64 {
        var hasher = StateHasher()
        hasher.combine(self, named: "map")
        return hasher.finalize()
    }
}

@Suite("Stored maps by themselves")
struct StoredMapTests {
    @Test(
        "Maps behave as sorted maps in memory through copies, rollbacks and checkpoints, and hash alike on replicas that write at other times",
        arguments: 0..<4)
    func model(seed: Int) throws {
        var state = UInt64(seed)
        func random(_ bound: Int) -> Int {
            state = StableHash.mix(state, 1)
            return Int(state % UInt64(bound))
        }
        let replicas = [try Bench(), try Bench()]
        var models = [ReplicatedSortedMap<Int, String>(), ReplicatedSortedMap()]
        var saved = (models: models, maps: replicas.map(\.maps))
        for step in 0..<1500 {
            let place = random(2)
            let key = random(40) - 20
            switch random(100) {
            case 0:
                models[place] = [:]
                for replica in replicas { replica.maps[place].removeAll() }
            case 1:
                models[place] = models[1 - place]
                for replica in replicas { replica.maps[place] = replica.maps[1 - place] }
            case 2:
                models.reverse()
                for replica in replicas { replica.maps.reverse() }
            case 3: saved = (models, replicas.map(\.maps))
            case 4:
                models[place] = saved.models[place]
                for (replica, maps) in zip(replicas, saved.maps) { replica.maps[place] = maps[place] }
            case 5..<8:
                try replicas[place].checkpoint()
                replicas[1 - place].endUpdate()
            case 8..<20: for replica in replicas { replica.endUpdate() }
            case let choice:
                let value = choice < 45 ? nil : text(for: step)
                models[place][key] = value
                for replica in replicas { replica.maps[place][key] = value }
            }
            let map = replicas[random(2)].maps[place]
            let model = models[place]
            let range = key...key + random(9)
            try #require(map[-key] == model[-key])
            try #require(map[range].elementsEqual(model[range], by: ==))
            try #require(map[..<key].reversed().elementsEqual(model[..<key].reversed(), by: ==))
            try #require(map[key..<key].isEmpty && map.last?.key == model.last?.key)
            try #require(replicas[0].maps[place].auditHash == replicas[1].maps[place].auditHash)
        }
    }

    @Test("A copy of an iterator goes on by itself, and neither sees later writes")
    func iterators() throws {
        let bench = try Bench()
        bench.maps[0] = [1: "a", 2: "b", 3: "c"]
        try bench.checkpoint()
        var one = bench.maps[0].makeIterator()
        _ = one.next()
        let other = one
        bench.maps[0].removeAll()
        try bench.checkpoint()
        for iterator in [one, other] { #expect(IteratorSequence(iterator).map(\.key) == [2, 3]) }
    }

    @Test("Changes leave the memory without a snapshot")
    func memory() throws {
        let bench = try Bench()
        for key in 0..<2000 {
            bench.maps[0][key] = text(for: key)
            bench.endUpdate()
            try #require(bench.maps[0].box.value.changes.count < 200)
        }
    }

    @Test("The order of the writes within an update does not change the hash, and another value does")
    func hashes() throws {
        let digests = try [["a", "b"], ["c", "b"], ["b", "a"]].map { values in
            let bench = try Bench()
            for value in values { bench.maps[0][0] = value }
            return bench.maps[0].auditHash
        }
        #expect(digests[0] == digests[1] && digests[0] != digests[2])
    }

    @Test(
        "Removed and replaced rows leave the files, also if a row of each blob file stays",
        arguments: [(true, nil), (false, nil), (false, "")])
    func compaction(removesAll: Bool, replacement: String?) throws {
        let bench = try Bench()
        for key in 0..<2000 { bench.maps[0][key] = text(for: key) }
        let full = try bench.checkpoint().reduce(0, +)
        if removesAll { bench.maps[0].removeAll() } else { for key in 1..<2000 { bench.maps[0][key] = replacement } }
        try bench.checkpoint()
        #expect(try bench.database.compact(isDiskTight: false, freeBytes: .max))
        #expect(try bench.checkpoint().reduce(0, +) < full / 50)
        #expect(try !bench.database.compact(isDiskTight: true, freeBytes: .max))
    }

    @Test("The small files of many checkpoints are merged")
    func smallFiles() throws {
        let bench = try Bench()
        for key in 0..<40 {
            bench.maps[0][key] = text(for: 0)
            try bench.checkpoint()
        }
        #expect(try bench.database.compact(isDiskTight: false, freeBytes: .max))
        #expect(try bench.checkpoint().count < 10)
    }

    @Test("A file that is damaged before a snapshot has its checksum is refused", arguments: [".sst", ".blob"])
    func earlyDamage(suffix: String) throws {
        let bench = try Bench()
        bench.maps[0][0] = text(for: 0)
        let checkpoint = bench.beginCheckpoint()
        let folder = try #require(try checkpoint.waitForFolder())
        let name = try #require(try folder.list().first { $0.hasSuffix(suffix) })
        let empty = Manifest(owner: LogOwner(cluster: "c", node: "a"), identity: 1)
        let store = try LogStore.open(LocalDisk(bench.folder.path), .create(empty))
        func link() throws {
            try checkpoint.verify([DatabaseFile.Writer(linking: name, in: folder, into: store).result])
        }
        try link()
        try flipBit(in: URL(fileURLWithPath: "\(folder.path)/\(name)"))
        #expect(throws: LogError.self) { try link() }
    }

    @Test("Keys come back in their order")
    func keys() {
        func check<Key: StoredKey & Equatable>(_ keys: [Key]) {
            var map = StoredMap<Key, Int?>()
            for key in keys.reversed() { map[key] = .some(nil) }
            #expect(Array(map.keys) == keys)
        }
        check([Int.min, -256, -1, 0, 255, 256, .max])
        check([Int8.min, -1, 0, .max])
        check(["", "\0", "\0\0", "\0a", "a", "a\0", "ab", "é"])
        check([false, true])
        check([UUID(high: 1, low: .max), UUID(high: 256, low: 0)])
        check([KeyPair("a", Int.max), KeyPair("a\0", .min), KeyPair("b", 0)])
    }

    @Test("The entries with one first part are found, also for the greatest part")
    func firstParts() {
        let map: StoredMap<KeyPair<UInt8, String>, Int> = [
            KeyPair(254, "a"): 1, KeyPair(255, ""): 2, KeyPair(255, "b"): 3,
        ]
        #expect(Array(map[first: 254].values) == [1])
        #expect(Array(map[first: 255].values) == [2, 3])
    }
}
