import Foundation
import LockstepCoreTesting
import LockstepLog
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("Histories of a group", .timeLimit(.minutes(2)))
struct HistoryTests {
    private func hostTill(on node: Node, _ options: GroupOptions) async throws -> (Till.Handle, AsyncStream<EffectID>) {
        let (begun, continuation) = AsyncStream.makeStream(of: EffectID.self)
        // No effect ever completes.
        let perform = { @Sendable (_: Till.Effect, id: EffectID) in
            continuation.yield(id)
            try await Task.sleep(for: .seconds(3600))
        }
        return (try await node.host("till", options: options, performing: perform) { Till(actorSystem: $0) }, begun)
    }

    private func hostSeats(on nodes: [Node]) async throws -> Seats.Handle {
        var handles: [Seats.Handle] = []
        for node in nodes {
            handles.append(try await node.host("seats", options: DurableCluster.options) { Seats(actorSystem: $0) })
        }
        return handles[0]
    }

    @Test(
        "A group in memory gives out other effect IDs and unique IDs in each cluster",
        arguments: [GroupOptions.Execution.inline, .dedicatedThread])
    func newCluster(execution: GroupOptions.Execution) async throws {
        var options = GroupOptions()
        options.execution = execution
        var effects = Set<String>()
        var drawn = Set<UUID>()
        for _ in 0..<2 {
            try await withCluster(of: 1) { nodes in
                effects.insert("\(try await hostTill(on: nodes[0], options).0.sendReceipt(1))")
                drawn.insert(try await nodes[0].host("diary", options: options) { Diary(actorSystem: $0) }.draw())
            }
        }
        #expect(effects.count == 2 && drawn.count == 2)
    }

    @Test("Each restore gives new effects new IDs, and a pending effect keeps its ID")
    func effectsAfterRestores() async throws {
        try await DurableCluster.with { cluster in
            var (till, begun) = try await hostTill(on: cluster.start("a")[0], DurableCluster.options)
            let pending = try await till.sendReceipt(0)
            try cluster.backUp("a")
            var later = [try await till.sendReceipt(1)]
            for _ in 0..<2 {
                try await cluster.restore("a")
                (till, begun) = try await hostTill(on: cluster.start("a")[0], DurableCluster.options)
                #expect(await begun.first { _ in true } == pending)
                later.append(try await till.sendReceipt(1))
            }
            #expect(Set(later.map(\.version)).count == 1 && Set(later.map(\.description)).count == 3)

            // An ordinary restart replays the log to the same IDs, and continues the history.
            await cluster.crash()
            (till, begun) = try await hostTill(on: cluster.start("a")[0], DurableCluster.options)
            #expect(await begun.prefix(2).reduce(into: Set()) { $0.insert($1) } == [pending, later[2]])
            #expect(try await till.sendReceipt(2).history == later[2].history)
        }
    }

    @Test("A recovery with accepted loss begins a new history")
    func recoveryWithLoss() async throws {
        try await DurableCluster.with { cluster in
            var tills: [Till.Handle] = []
            for node in try await cluster.start("abc") {
                tills.append(try await hostTill(on: node, DurableCluster.options).0)
            }
            let before = try await tills[0].sendReceipt(0)
            await cluster.crash()
            let store = try LogStore.open(LocalDisk(cluster.directory(of: "a")), .write)
            try store.apply([("till", { @Sendable in $0.stored.acceptsLoss = true })])
            store.close()
            let after = try await hostTill(on: cluster.start("a")[0], DurableCluster.options).0.sendReceipt(1)
            #expect(after.version > before.version && after.history != before.history)
        }
    }

    @Test("Two restores of one backup give out different unique IDs")
    func uniqueIDsAfterRestores() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "a")[0].add(1)
            try cluster.backUp("a")
            var drawn: Set<UUID> = []
            for _ in 0..<2 {
                try await cluster.restore("a")
                drawn.insert(try await cluster.startDiary(on: "a")[0].draw())
            }
            #expect(drawn.count == 2)
        }
    }

    @Test("A call from a new history of a group is not taken for a repeat of an earlier call")
    func callsOfTwoHistories() {
        let origins = [(1, 9), (2, 3)].map { (history: UInt64, version: UInt64) in
            let place = EffectID.Place(version: version, index: 0, history: HistoryID(value: history))
            return ForwardedCalls.Origin(id: EffectID(group: "source", place: place), incarnation: 5)
        }
        var calls = ForwardedCalls()
        _ = calls.note(origins[0], upTo: origins[0].id.place, [])
        #expect(calls.lastPlace(of: origins[1]) == nil)
        _ = calls.note(origins[1], upTo: origins[1].id.place, [])
        #expect(origins.allSatisfy { calls.lastPlace(of: $0) == $0.id.place })
    }

    @Test("A session outlives a restart, and a restore ends it with its holdings, after which the handle continues")
    func sessionsAfterRestore() async throws {
        try await DurableCluster.with { cluster in
            _ = try await hostSeats(on: cluster.start("a"))
            let client = try await cluster.connect()
            let seats = try await client.group(Seats.self, "seats")
            let changes = seats.group.changes
            #expect(try await seats.take(1))
            await cluster.crash()
            _ = try await hostSeats(on: cluster.start("a"))
            #expect(try await seats.take(2))

            try cluster.backUp("a")
            try await cluster.restore("a")
            let restored = try await hostSeats(on: cluster.start("a"))
            guard case .lagged? = try await changes.first(1).first else { throw CancellationError() }
            try await restored.group.wait { $0.taken() == 0 }
            #expect(try await seats.take(1))
            await client.close()
        }
    }

    @Test("A cursor from before a restore gives `lagged` with a cursor of the new history")
    func cursorAfterRestore() async throws {
        try await DurableCluster.with { cluster in
            let seats = try await hostSeats(on: cluster.start("a"))
            let changes = seats.group.changes
            try await seats.close()
            guard case .change(_, let cursor) = try await changes.first(1)[0] else { throw CancellationError() }
            try cluster.backUp("a")
            try await cluster.restore("a")
            let restored = try await hostSeats(on: cluster.start("a"))
            try await restored.close()
            let news = try await restored.group.changes(after: cursor).first(1)[0]
            guard case .lagged(let present) = news else { throw CancellationError() }
            #expect(present.history != nil && present.history != cursor.history)
        }
    }

    @Test("Accepting a loss ends the sessions of clients that stay connected")
    func sessionsAfterAcceptedLoss() async throws {
        let seeds = NodeAddress.free(3)
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc") { configuration in
                configuration.fabric = .tcp(.plaintext)
                configuration.seeds = seeds
                configuration.listen = zip(["a", "b", "c"], seeds).first { $0.0 == configuration.name }?.1
            }
            let survivor = try await hostSeats(on: nodes)
            let client = try await cluster.connect(seeds: seeds)
            let seats = try await client.group(Seats.self, "seats")
            let changes = seats.group.changes
            #expect(try await seats.take(1))
            await cluster.crash("bc")
            while (try? await nodes[0].membership.forget(["b", "c"])) == nil {
                try await Task.sleep(for: .milliseconds(10))
            }
            _ = try await nodes[0].view { $0.members.count == 1 }
            // The node hosts its group again in the new cluster.
            while (try? await survivor.group.status())?.storage?.awaited.isEmpty != false {
                try await Task.sleep(for: .milliseconds(10))
            }
            try await nodes[0].lifecycle.incarnation.acceptLoss(in: "seats")
            guard case .lagged? = try await changes.first(1).first else { throw CancellationError() }
            try await survivor.group.wait { $0.taken() == 0 }
            await client.close()
        }
    }

    @Test("A client that has missed no change reads on after a restart, and one that has missed a change is told")
    func watchAfterRestart() async throws {
        try await DurableCluster.with { cluster in
            _ = try await hostSeats(on: cluster.start("a"))
            let client = try await cluster.connect()
            let seats = try await client.group(Seats.self, "seats")
            let before = seats.group.changes
            try await seats.close()
            guard case .change(_, let cursor) = try await before.first(1)[0] else { throw CancellationError() }
            let version = cursor.version
            let after = seats.group.changes
            #expect(try await seats.take(1))
            await cluster.crash()
            _ = try await hostSeats(on: cluster.start("a"))
            let late = try await client.group(Seats.self, "seats").group.changes(after: .end(of: version - 1))
            #expect(try await late.first(1) == [.lagged(cursor: .end(of: version))])
            try await seats.close()
            guard case .change(.closed, let next) = try await after.first(1)[0] else { throw CancellationError() }
            #expect(next.version > version)
            await client.close()
        }
    }
}

extension DurableCluster {
    /// Connects a client whose sessions never end by silence, and which sends no regular keep-alive within a test.
    fileprivate func connect(seeds: [NodeAddress] = []) async throws -> Client {
        var client = ClientConfiguration(cluster: name)
        client.key = configuration(of: "a", expecting: 1).key
        client.seeds = seeds
        client.security = .plaintext
        client.sessionTimeout = .seconds(3600)
        return try await Client.connect(client)
    }

    /// Copies the directory of a running node.
    fileprivate func backUp(_ node: String) throws { try copy(node, to: "backup") { _ in } }

    /// Ends all nodes, and replaces a node's directory as `lockstep restore` does, but with the same origin each time.
    fileprivate func restore(_ node: String) async throws {
        await crash()
        try FileManager.default.removeItem(atPath: directory(of: node))
        try copy("backup", to: node) { history in
            history.stored.vote.origin = 7
            history.stored.vote.sets = []
        }
    }

    private func copy(_ source: String, to target: String, change: (inout GroupHistory) -> Void) throws {
        let store = try LogStore.open(LocalDisk(directory(of: source)), .read)
        let manifest = Manifest(owner: store.manifest.owner, identity: randomNumber())
        try DirectoryCopy(on: LocalDisk(directory(of: target))).fill(
            from: store, as: manifest, coding: .wire
        ) { change(&$1) }
    }
}
