import Foundation
import LockstepCollections
import LockstepCoreTesting
import LockstepLog
import Testing

@_spi(Services) @testable import Lockstep

@Replicated
distributed actor Warehouse {
    private var stock = ReplicatedMap<String, Int>()
    private var note = ""
    private var prices = ReplicatedSortedMap<Int, [Int]>()
    private var picture = [UInt8](repeating: 3, count: 33_000)
    private var flagged = ReplicatedSet<Int>()
    private var orders = ReplicatedArray<String>()

    distributed func fill(_ count: Int) {
        for number in 0..<count {
            stock["item \(number) with a long name"] = number
            prices[number] = Array(0..<100)
            flagged.insert(number)
            orders.append("order \(number)")
        }
    }

    /// Changes, adds and removes elements at random places, and at the ends.
    distributed func change(_ count: Int, seed: UInt64) {
        var random = SeededRandom(seed: seed)
        for step in 0..<count {
            let number =
                step < 2 ? [prices.first?.key, prices.last?.key][step] ?? 0 : Int.random(in: -5..<2100, using: &random)
            let name = "item \(number) with a long name"
            let isRemoval = Bool.random(using: &random)
            (stock[name], prices[number], note) = isRemoval ? (nil, nil, name) : (step, [step], name)
            if isRemoval { flagged.remove(number) } else { flagged.insert(number) }
            switch Int.random(in: 0..<5, using: &random) {
            case 0: orders.append(name)
            case 1: orders.prepend(name)
            case 2: _ = orders.popFirst()
            case 3: _ = orders.popLast()
            default: orders[abs(number) % orders.count] = name
            }
        }
    }

    distributed func clear(_ count: Int) {
        for number in 0..<count {
            stock["item \(number) with a long name"] = nil
            prices[number] = nil
        }
        orders.removeFirst(count)
    }

    distributed func rebuildStock() { stock = stock.filter { $0.value % 2 == 0 } }
}

@Suite("Snapshots that are deltas", .timeLimit(.minutes(2)))
struct DeltaTests {
    private func snapshots(of name: String, in cluster: TestCluster) throws -> (path: String, all: [Snapshot]) {
        let path = try #require(try cluster[name].configuration.dataDirectory)
        return (path, try LogStore.open(LocalDisk(path), .read).reader(of: "warehouse").history.snapshots)
    }

    /// Hosts a warehouse, and gives each member a snapshot with some deltas.
    private func host(in cluster: TestCluster, deltas: Int, options: GroupOptions? = nil) async throws -> TestGroup<
        Warehouse.Handle
    > {
        let warehouse = try await cluster.host("warehouse", options: options) { Warehouse(actorSystem: $0) }
        try await warehouse["a"].fill(2000)
        for round in 0...deltas {
            try await warehouse["a"].change(20, seed: UInt64(round))
            if round == 2 { try await warehouse["a"].rebuildStock() }
            for name in cluster.names { try await warehouse[name].group.takeSnapshot() }
        }
        return warehouse
    }

    private func hash(of warehouse: TestGroup<Warehouse.Handle>, at name: String) async throws -> UInt64 {
        try await warehouse[name].group.wait { _ in true }
        return try await warehouse[name].group.stateHash()
    }

    @Test("A snapshot after few changes writes little, and a restart finds the same state", arguments: 1...3)
    func restart(deltas: Int) async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let warehouse = try await host(in: cluster, deltas: deltas)
            let last = try #require(try snapshots(of: "a", in: cluster).all.last)
            #expect(last.layers.count == deltas + 1 && last.layers[1].bytes - 33_000 < last.layers[0].bytes / 20)
            let before = try await hash(of: warehouse, at: "a")
            try await cluster.restart()
            #expect(try await hash(of: warehouse, at: "a") == before)
        }
    }

    @Test("A whole snapshot follows when the deltas have reached half of their base, and frees them")
    func newBase() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            _ = try await host(in: cluster, deltas: 6)
            let (path, kept) = try snapshots(of: "a", in: cluster)
            #expect(kept.map(\.layers.count) == [1, 2])
            #expect(try LocalDisk(path).list().count { $0.hasPrefix("snapshot") } == 2)
        }
    }

    @Test("A snapshot is whole on request, and after most entries were removed", arguments: [false, true])
    func whole(isRequested: Bool) async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let warehouse = try await host(in: cluster, deltas: 1)["a"]
            try await warehouse.clear(isRequested ? 1 : 1800)
            try await warehouse.group.takeSnapshot(whole: isRequested)
            #expect(try snapshots(of: "a", in: cluster).all.last?.layers.count == 1)
        }
    }

    @Test("No delta is written over a damaged base, and deltas go on after the next whole snapshot")
    func damagedBase() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let warehouse = try await host(in: cluster, deltas: 1)
            let (path, kept) = try snapshots(of: "a", in: cluster)
            let file = try FileHandle(forWritingTo: URL(filePath: "\(path)/\(kept[0].layers[0].file)"))
            try file.write(contentsOf: Data("damage".utf8))
            for layers in 1...2 {
                try await warehouse["a"].change(20, seed: 7)
                try await warehouse["a"].group.takeSnapshot()
                #expect(try snapshots(of: "a", in: cluster).all.last?.layers.count == layers)
            }
            let before = try await hash(of: warehouse, at: "a")
            try await cluster.restart()
            #expect(try await hash(of: warehouse, at: "a") == before)
        }
    }

    @Test("A missing or damaged layer is repaired", arguments: [0, 1, 2], [false, true])
    func damage(layer: Int, isMissing: Bool) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let warehouse = try await host(in: cluster, deltas: 2)
            let (path, kept) = try snapshots(of: "c", in: cluster)
            let file = URL(filePath: "\(path)/\(kept[kept.count - 1].layers[layer].file)")
            try await cluster.crash(["c"])
            var bytes = try Data(contentsOf: file)
            bytes[bytes.count / 2] ^= 1
            if isMissing { try FileManager.default.removeItem(at: file) } else { try bytes.write(to: file) }
            try await cluster.start(["c"])
            #expect(try await hash(of: warehouse, at: "c") == hash(of: warehouse, at: "a"))
            #expect(try LogStore.open(LocalDisk(path), .read).reader(of: "warehouse").findDamage().isEmpty)
        }
    }

    @Test("The signatures of deltas verify, also on a member that has received them")
    func signed() async throws {
        let folder = try TemporaryFolder()
        let key = SignerKey(name: "test")
        try Data(key.text.utf8).write(to: URL(filePath: "\(folder.path)/key"))
        chmod("\(folder.path)/key", 0o600)
        var options = GroupOptions(durability: .everyMember)
        options.signing = GroupOptions.HistorySigning(keyFile: "\(folder.path)/key")
        options.snapshots.retention = .everything
        try await withTestCluster(of: 3, durable: true) { cluster in
            let warehouse = try await host(in: cluster, deltas: 2, options: options)
            let path = try snapshots(of: "c", in: cluster).path
            try await cluster.crash(["c"])
            try FileManager.default.removeItem(atPath: path)
            try await cluster.start(["c"])
            #expect(try await hash(of: warehouse, at: "c") == hash(of: warehouse, at: "a"))
            for name in ["a", "c"] {
                let (path, kept) = try snapshots(of: name, in: cluster)
                #expect(kept.map(\.layers.count) == [1, 1, 2, 3])
                try LogStore.open(LocalDisk(path), .read).reader(of: "warehouse").verifySignatures(
                    of: "warehouse", with: [key.verifier])
            }
        }
        withExtendedLifetime(folder) {}
    }
}
