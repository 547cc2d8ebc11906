import Distributed
import Foundation
import LockstepLog
import Testing

@testable import Lockstep
@testable import LockstepFixtures

private struct Order: Codable { let dozens: Int }

private struct Unreadable: Error {}

/// The release that writes the directories.
private enum First {
    @Replicated
    distributed actor Shop {
        private var dozens = 0

        distributed func receive(_ order: Order) { dozens += order.dozens }
        @Query distributed func stock() -> Int { dozens * 12 }
    }
}

/// Counts pieces, and ships them.
private enum Second {
    @Replicated(level: 2)
    distributed actor Shop {
        private var pieces = 0
        private var shipped = 0

        @Migration(to: 2)
        private static func piecesForDozens(_ state: inout SavedState) throws {
            try state.write((state.read("dozens") ?? 0) * 12, named: "pieces")
        }

        distributed func receive(_ order: Order) { pieces += order.dozens * 12 }
        @Since(2) distributed func ship(_ count: Int) { shipped += count }
        @Query distributed func stock() -> Int { pieces - shipped }
    }
}

/// Lacks the update.
private enum Removed {
    @Replicated
    distributed actor Shop {
        private var dozens = 0

        @Query distributed func stock() -> Int { dozens * 12 }
    }
}

/// Has another type of argument.
private enum Retyped {
    @Replicated
    distributed actor Shop {
        private var dozens = 0

        distributed func receive(_ order: String) {}
    }
}

/// Has a migration that fails.
private enum Unmigrated {
    @Replicated(level: 2)
    distributed actor Shop {
        private var dozens = 0

        @Migration(to: 2)
        private static func fail(_ state: inout SavedState) throws { throw Unreadable() }

        distributed func receive(_ order: Order) { dozens += order.dozens }
    }
}

/// Accepts fewer values of the argument, which no schema shows.
private enum Strict {
    struct Order: Codable {
        let dozens: Int

        init(from decoder: any Decoder) throws {
            dozens = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .dozens)
            if dozens > 1 { throw Unreadable() }
        }
    }

    @Replicated
    distributed actor Shop {
        private var dozens = 0

        distributed func receive(_ order: Order) { dozens += order.dozens }
        @Query distributed func stock() -> Int { dozens * 12 }
    }
}

@Suite("A durable group that another release has written", .timeLimit(.minutes(2)))
struct UpgradeTests {
    /// Runs a test on an ended node with one dozen in its snapshot, and two more in its log.
    private func withFirstRelease(_ body: (DurableCluster) async throws -> Void) async throws {
        try await DurableCluster.with { cluster in
            let shop = try await cluster.startFirst()
            try await shop.receive(Order(dozens: 1))
            try await shop.group.takeSnapshot()
            try await shop.receive(Order(dozens: 2))
            await cluster.crash()
            try await body(cluster)
        }
    }

    @Test("A newer release migrates the snapshot, replays the log, and then locks the older release out")
    func newer() async throws {
        try await withFirstRelease { cluster in
            for stock in [36, 30] {
                let shop = try await cluster.startShop { Second.Shop(actorSystem: $0) }
                #expect(try await shop.stock() == stock)
                try await shop.ship(6)
                await cluster.crash()
            }
            try await cluster.expectRefusal("the log is of level 2") { First.Shop(actorSystem: $0) }
        }
    }

    @Test("An incompatible release is refused, and changes no file")
    func incompatible() async throws {
        try await withFirstRelease { cluster in
            try await cluster.expectRefusal("it is Diary") { Diary(actorSystem: $0) }
            try await cluster.expectRefusal("receive(_:) argument 1") { Retyped.Shop(actorSystem: $0) }
            try await cluster.expectRefusal("The migration") { Unmigrated.Shop(actorSystem: $0) }
            try await cluster.expectRefusal("cannot decode the arguments") { Strict.Shop(actorSystem: $0) }
            #expect(try await cluster.startFirst().stock() == 36)
        }
    }

    @Test("A method can be removed once a snapshot covers all its calls")
    func removed() async throws {
        try await withFirstRelease { cluster in
            try await cluster.expectRefusal("lacks the method \"receive(_:)\", which version 2") {
                Removed.Shop(actorSystem: $0)
            }
            try await cluster.startFirst().group.takeSnapshot()
            await cluster.crash()
            let shop = try await cluster.startShop { Removed.Shop(actorSystem: $0) }
            #expect(try await shop.stock() == 36)
        }
    }

    @Test("A member does not catch up on updates that its release cannot run")
    func catchingUp() async throws {
        try await withFirstRelease { cluster in
            let shop = try await cluster.startFirst()
            #expect(try await shop.stock() == 36)
            let error = await #expect(throws: LockstepError.self) {
                try await cluster.startShop(on: "b") { Strict.Shop(actorSystem: $0) }.stock()
            }
            #expect(error?.message.contains("cannot decode the arguments") == true)
        }
    }
}

extension UpgradeTests {
    @Test(
        "A history that is rewound to before an upgrade starts only with the former release", arguments: [false, true])
    func rewindsTheRelease(endsWithSnapshot: Bool) async throws {
        try await DurableCluster.with { cluster in
            let first = try await cluster.startFirst()
            try await first.receive(Order(dozens: 1))
            if endsWithSnapshot { try await first.group.takeSnapshot() }
            await cluster.crash()
            let moment = Timestamp.present
            let upgraded = try await cluster.startShop { Second.Shop(actorSystem: $0) }
            try await upgraded.group.takeSnapshot()
            try await upgraded.ship(5)
            await cluster.crash()
            let store = try LogStore.open(LocalDisk(cluster.directory(of: "a")), .write)
            var reader = store.reader(of: "shop")
            try reader.rewind(to: moment.nanoseconds)
            try reader.rewindRelease(to: moment.nanoseconds)
            reader.history.restore(as: 7)
            try store.change { $0.groups["shop"] = reader.history }
            store.close()
            let error = await #expect(throws: LockstepError.self) {
                try await cluster.startShop { Second.Shop(actorSystem: $0) }
            }
            #expect(error?.message.contains("--any-release") == true)
            await cluster.crash()
            #expect(try await cluster.startFirst().stock() == 12)
            while try cluster.shopReader().history.stored.awaitsOwnRelease == true {
                try await Task.sleep(for: .milliseconds(10))
            }
            await cluster.crash()
            #expect(try cluster.shopReader().history.snapshots.last?.position.version == reader.history.end.version)
            try await cluster.startShop { Second.Shop(actorSystem: $0) }.ship(5)
        }
    }

    @Test("A history without updates since an upgrade keeps the new release when it is rewound to a later time")
    func keepsTheRelease() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startFirst().receive(Order(dozens: 1))
            await cluster.crash()
            _ = try await cluster.startShop { Second.Shop(actorSystem: $0) }
            await cluster.crash()
            var reader = try cluster.shopReader()
            let upgraded = reader.history.stored
            try reader.rewindRelease(to: Timestamp.present.nanoseconds)
            #expect(reader.history.stored == upgraded)
        }
    }
}

extension DurableCluster {
    fileprivate func shopReader() throws -> HistoryReader {
        try LogStore.open(LocalDisk(directory(of: "a")), .read).reader(of: "shop")
    }

    fileprivate func startFirst() async throws -> First.Shop.Handle {
        try await startShop { First.Shop(actorSystem: $0) }
    }

    /// Starts a node, as a build of its own for each actor.
    fileprivate func startShop<Shop: ReplicatedActor>(
        on node: String = "a", _ make: @escaping @Sendable (LockstepSystem) -> Shop
    ) async throws -> Shop.Handle where Shop.Effect == Never {
        var options = Self.options
        options.build = BuildID.of(Shop.self)
        return try await start(node)[0].host("shop", options: options, make)
    }

    fileprivate func expectRefusal<Shop: ReplicatedActor>(
        _ reason: String, _ make: @escaping @Sendable (LockstepSystem) -> Shop
    ) async throws where Shop.Effect == Never {
        let before = try files(of: "a")
        let error = try await #require(throws: LockstepError.self) { _ = try await startShop(make) }
        await crash()
        #expect(error.code == .schemaMismatch && error.message.contains(reason))
        #expect(try files(of: "a") == before)
    }
}
