import CLockstep
import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepFixtures

private struct TooMany: Error {}

/// Two releases with equal schemas, of which the old one refuses large orders as it decodes them.
private enum Old {
    struct Order: Codable {
        let count: Int

        init(count: Int) { self.count = count }

        init(from decoder: any Decoder) throws {
            count = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .count)
            if count > 10 { throw TooMany() }
        }
    }

    @Replicated
    distributed actor Shop {
        private var counts: [Int] = []

        distributed func add(_ order: Order) { counts.append(order.count) }

        distributed func addLater(_ count: Int, noteBytes: Int) {
            timer(after: .zero).add(Order(count: count), note: Array(repeating: 0, count: noteBytes))
            timer(after: .zero).add(Order(count: 1))
        }

        distributed func add(_ order: Order, note: [UInt8]) { counts.append(order.count) }

        @Query distributed func orders() -> [Int] { counts }
    }
}

private enum New {
    struct Order: Codable { let count: Int }

    @Replicated
    distributed actor Shop {
        private var counts: [Int] = []

        distributed func add(_ order: Order) { counts.append(order.count) }

        distributed func addLater(_ count: Int, noteBytes: Int) {
            timer(after: .zero).add(Order(count: count), note: Array(repeating: 0, count: noteBytes))
            timer(after: .zero).add(Order(count: 1))
        }

        distributed func add(_ order: Order, note: [UInt8]) { counts.append(order.count) }

        @Query distributed func orders() -> [Int] { counts }
    }
}

@Suite("Members whose builds decode differently", .timeLimit(.minutes(1)))
struct MixedBuildTests {
    @Test("An update runs only when every member can decode it", arguments: [nil] + CanarySetting.allCases)
    func undecodableUpdate(setting: CanarySetting?) async throws {
        var cluster = (setting ?? .oneHost).cluster
        var options = setting?.options ?? GroupOptions()
        cluster.pollers = { _ in .count(2) }
        options.poller = 1
        let nodes = try await cluster.found()
        let shops = try await hostEverywhere("shop", on: Array(nodes[...1]), options: options) {
            New.Shop(actorSystem: $0)
        }
        let old = try await nodes[2].host("shop", options: options) { Old.Shop(actorSystem: $0) }
        let counts = [1, 11, 2, 12, 3]
        var calls: [Call<Void>] = []
        for count in counts { calls.append(try await shops[1].pipeline.add(New.Order(count: count))) }
        try await calls[4].value
        #expect(try await [old.orders(), shops[0].orders()] == [[1, 2, 3], [1, 2, 3]])
        for (count, call) in zip(counts, calls) {
            #expect(await code { try await call.value } == (count > 10 ? .decodingFailed : nil))
            #expect(try await old.group.outcome(of: try #require(call.id)) == (count > 10 ? .notExecuted : .executed))
        }
        for answer in try await shops[0].all.add(New.Order(count: 13)) {
            #expect(await code { try answer.value } == .decodingFailed)
        }
        await nodes[2].leave()
        _ = try await nodes[1].view { $0.members.count == 2 }
        try await shops[1].add(New.Order(count: 11))
        #expect(try await shops[0].orders() == [1, 2, 3, 11])
        await leave(nodes)
    }

    @Test("A client is told which member cannot decode its update")
    func ofAClient() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        _ = try await nodes[0].host("shop") { New.Shop(actorSystem: $0) }
        let old = try await nodes[1].host("shop") { Old.Shop(actorSystem: $0) }
        let client = try await cluster.connect()
        let shop = try await client.group(New.Shop.self, "shop")
        let refused = try await shop.pipeline.add(New.Order(count: 11))
        try await shop.add(New.Order(count: 1))
        let error = await #expect(throws: LockstepError.self) { try await refused.value }
        #expect(error?.message.hasPrefix(#"The member "b" cannot decode the arguments of "add(_:)": TooMany"#) == true)
        #expect(try await [old.orders(), shop.orders()] == [[1], [1]])
        await client.close()
        await leave(nodes)
    }

    @Test("The running program has a build ID")
    func buildID() { #expect(lockstep_build_id() != 0) }

    @Test("A timer that one replica cannot decode runs when that replica is gone", arguments: [0, 100_000])
    func undecodableTimer(noteBytes: Int) async throws {
        var options = GroupOptions()
        options.ringBytes = 1 << 16
        let nodes = try await ClusterFixture(size: 2).found()
        let shop = try await nodes[0].host("shop", options: options) { New.Shop(actorSystem: $0) }
        let old = try await nodes[1].host("shop", options: options) { Old.Shop(actorSystem: $0) }
        try await shop.addLater(11, noteBytes: noteBytes)
        while try await !shop.orders().contains(1) { try await Task.yieldUnlessCancelled() }
        #expect(try await [old.orders(), shop.orders()] == [[1], [1]])
        await nodes[1].leave()
        while try await shop.orders().count < 2 { try await Task.yieldUnlessCancelled() }
        #expect(try await shop.orders() == [1, 11])
        await leave(nodes)
    }
}
