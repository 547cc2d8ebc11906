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

/// Counts each dozen twice, and has the same schema.
private enum Generous {
    @Replicated
    distributed actor Shop {
        private var dozens = 0

        distributed func receive(_ order: Order) { dozens += 2 * order.dozens }
        @Query distributed func stock() -> Int { dozens * 12 }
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
    /// Runs a test on an ended node that has three dozens. After a crash, two of them are only in its log.
    private func withFirstRelease(crashes: Bool = false, _ body: (DurableCluster) async throws -> Void) async throws {
        try await DurableCluster.with { cluster in
            let shop = try await cluster.startFirst()
            try await shop.receive(Order(dozens: 1))
            try await shop.group.takeSnapshot()
            try await shop.receive(Order(dozens: 2))
            if crashes { await cluster.crash() } else { await cluster.stop() }
            try await body(cluster)
        }
    }

    @Test("A newer release migrates the snapshot, and then locks the older release out")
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

    @Test("A member goes back to the previous release while other members still run it", arguments: ["a", "abc"])
    func rollback(of stopped: String) async throws {
        try await DurableCluster.with { cluster in
            var shops: [First.Shop.Handle] = []
            for node in try await cluster.start("abc") {
                shops.append(try await node.hostShop { First.Shop(actorSystem: $0) })
            }
            try await shops[0].receive(Order(dozens: 3))
            await cluster.stop("a")
            try await cluster.startShop { Second.Shop(actorSystem: $0) }.receive(Order(dozens: 1))
            await cluster.stop(stopped)
            shops = []
            for node in try await cluster.start(stopped).reversed() {
                shops.append(try await node.hostShop { First.Shop(actorSystem: $0) })
            }
            for shop in shops { #expect(try await shop.stock() == 48) }
        }
    }

    @Test("An incompatible release is refused, and changes no file")
    func incompatible() async throws {
        try await withFirstRelease { cluster in
            try await cluster.expectRefusal("it is Diary") { Diary(actorSystem: $0) }
            try await cluster.expectRefusal("receive(_:) argument 1") { Retyped.Shop(actorSystem: $0) }
            try await cluster.expectRefusal("The migration") { Unmigrated.Shop(actorSystem: $0) }
            #expect(try await cluster.startFirst().stock() == 36)
        }
    }

    @Test(
        "After a stop, a release keeps the acknowledged results, also if it has changed or removed a method, and so does a rollback"
    )
    func stopOfAll() async throws {
        try await withFirstRelease { cluster in
            let generous = try await cluster.startShop { Generous.Shop(actorSystem: $0) }
            #expect(try await generous.stock() == 36)
            try await generous.receive(Order(dozens: 1))
            await cluster.stop()
            #expect(try await cluster.startFirst().stock() == 60)
            await cluster.stop()
            #expect(try await cluster.startShop { Removed.Shop(actorSystem: $0) }.stock() == 60)
        }
    }

    @Test("After a crash, another release is refused until the previous release has stopped in good order")
    func crashOfAll() async throws {
        try await withFirstRelease(crashes: true) { cluster in
            try await cluster.expectRefusal("Start that release", .incompatible) { Generous.Shop(actorSystem: $0) }
            #expect(try await cluster.startFirst().stock() == 36)
            await cluster.stop()
            #expect(try await cluster.startShop { Generous.Shop(actorSystem: $0) }.stock() == 36)
        }
    }

    @Test("With an operator's permission another release runs the log, if it can run each update")
    func permission() async throws {
        try await withFirstRelease(crashes: true) { cluster in
            try LogStore.allowAnyRelease(on: LocalDisk(cluster.directory(of: "a")))
            try await cluster.expectRefusal("cannot decode the arguments") { Strict.Shop(actorSystem: $0) }
            try await cluster.expectRefusal("lacks the method \"receive(_:)\", which version 2") {
                Removed.Shop(actorSystem: $0)
            }
            #expect(try await cluster.startShop { Second.Shop(actorSystem: $0) }.stock() == 36)
        }
    }

    @Test(
        "A member of another release takes the result of earlier updates from a running member",
        arguments: [false, true])
    func catchingUp(hasOwnLog: Bool) async throws {
        try await withFirstRelease(crashes: true) { cluster in
            let shop = try await cluster.startFirst()
            if hasOwnLog {
                try await cluster.startShop(on: "b") { First.Shop(actorSystem: $0) }.receive(Order(dozens: 0))
                try await cluster.startShop(on: "c") { First.Shop(actorSystem: $0) }.receive(Order(dozens: 0))
            }
            try await shop.receive(Order(dozens: 1))
            await cluster.crash("b")
            try await shop.receive(Order(dozens: 1))
            #expect(try await cluster.startShop(on: "b") { Generous.Shop(actorSystem: $0) }.stock() == 60)
            await cluster.crash("b")
            #expect(try await cluster.startShop(on: "b") { Generous.Shop(actorSystem: $0) }.stock() == 60)
        }
    }

    @Test("After a crash of all members, one member of the previous release gives the others their state")
    func oneMemberOfPreviousRelease() async throws {
        try await DurableCluster.with { cluster in
            var nodes = try await cluster.start("abc")
            var shops: [First.Shop.Handle] = []
            for node in nodes { shops.append(try await node.hostShop { First.Shop(actorSystem: $0) }) }
            try await shops[0].receive(Order(dozens: 3))
            await cluster.crash()
            nodes = try await cluster.start("abc")
            _ = try await nodes[0].hostShop { First.Shop(actorSystem: $0) }
            var upgraded: [Generous.Shop.Handle] = []
            for node in nodes[1...] { upgraded.append(try await node.hostShop { Generous.Shop(actorSystem: $0) }) }
            for shop in upgraded { #expect(try await shop.stock() == 36) }
        }
    }

    @Test("A query of the past is refused if it would run the updates of another release")
    func past() async throws {
        try await DurableCluster.with { cluster in
            let first = try await cluster.startFirst()
            for _ in 0..<2 { try await first.receive(Order(dozens: 1)) }
            await cluster.stop()
            let shop = try await cluster.startShop { Generous.Shop(actorSystem: $0) }
            try await shop.receive(Order(dozens: 1))
            #expect(await code { _ = try await shop.at(version: 1).stock() } == .historyUnavailable)
            #expect(try await shop.at(version: 2).stock() == 24)
            #expect(try await shop.at(version: 3).stock() == 48)
        }
    }
}

extension UpgradeTests {
    @Test("A history that is rewound to before an upgrade starts only with the previous release")
    func rewindsTheRelease() async throws {
        try await DurableCluster.with { cluster in
            let first = try await cluster.startFirst()
            try await first.receive(Order(dozens: 1))
            let moment = Timestamp.present
            try await first.receive(Order(dozens: 1))
            await cluster.stop()
            let upgraded = try await cluster.startShop { Second.Shop(actorSystem: $0) }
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
            await cluster.stop()
            #expect(try cluster.shopReader().history.snapshots.last?.position.version == reader.history.end.version)
            try await cluster.startShop { Second.Shop(actorSystem: $0) }.ship(5)
        }
    }

    @Test("A history without updates since an upgrade keeps the new release when it is rewound to a later time")
    func keepsTheRelease() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startFirst().receive(Order(dozens: 1))
            await cluster.stop()
            _ = try await cluster.startShop { Second.Shop(actorSystem: $0) }.stock()
            await cluster.crash()
            var reader = try cluster.shopReader()
            let upgraded = reader.history.stored
            try reader.rewindRelease(to: Timestamp.present.nanoseconds)
            #expect(reader.history.stored == upgraded)
        }
    }
}

extension Node {
    /// Hosts the shop, as a build of its own for each actor.
    fileprivate func hostShop<Shop: ReplicatedActor>(_ make: @escaping @Sendable (LockstepSystem) -> Shop) async throws
        -> Shop.Handle where Shop.Effect == Never
    {
        var options = DurableCluster.options
        options.build = BuildID.of(Shop.self)
        options.snapshots.retention = .snapshots(8)
        return try await host("shop", options: options, make)
    }
}

extension DurableCluster {
    fileprivate func shopReader() throws -> HistoryReader {
        try LogStore.open(LocalDisk(directory(of: "a")), .read).reader(of: "shop")
    }

    fileprivate func startFirst() async throws -> First.Shop.Handle {
        try await startShop { First.Shop(actorSystem: $0) }
    }

    fileprivate func startShop<Shop: ReplicatedActor>(
        on node: String = "a", _ make: @escaping @Sendable (LockstepSystem) -> Shop
    ) async throws -> Shop.Handle where Shop.Effect == Never {
        try await start(node)[0].hostShop(make)
    }

    fileprivate func expectRefusal<Shop: ReplicatedActor>(
        _ reason: String, _ code: LockstepError.Code = .schemaMismatch,
        _ make: @escaping @Sendable (LockstepSystem) -> Shop
    ) async throws where Shop.Effect == Never {
        let before = try files(of: "a")
        let error = try await #require(throws: LockstepError.self) { _ = try await startShop(make) }
        await crash()
        #expect(error.code == code && error.message.contains(reason))
        #expect(try files(of: "a") == before)
    }
}
