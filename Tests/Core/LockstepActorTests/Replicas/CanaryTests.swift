import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("A group with a canary", .timeLimit(.minutes(2)))
struct CanaryTests {
    @Test(
        "A group with a canary runs every update once while members join and leave", arguments: CanarySetting.allCases)
    func runsEveryUpdate(setting: CanarySetting) async throws {
        let cluster = setting.cluster
        var nodes = try await cluster.found()
        let ledgers = try await hostEverywhere("ledger", on: nodes, options: setting.options) {
            Ledger(actorSystem: $0)
        }
        let callers = (0..<4).map { caller in
            Task {
                var count = 0
                while try await ledgers[1].reading(.local).balance(of: "end") == 0 {
                    _ = try await ledgers[1 + caller % 2].deposit(1, to: "x")
                    count += 1
                }
                return count
            }
        }
        for name in ["d", "e"] {
            nodes.append(try await cluster.join(name))
            let late = try await nodes[nodes.count - 1].host("ledger", options: setting.options) {
                Ledger(actorSystem: $0)
            }
            let balance = try await late.deposit(1, to: "late")
            // The canary answers though it always has another update to run.
            #expect(try await late.on(late.group.members[0]).balance(of: "late") == balance)
            #expect(try await ledgers[0].all.balance(of: "late").allSatisfy { try $0.value == balance })
        }
        await nodes[0].leave()
        _ = try await ledgers[1].deposit(1, to: "end")
        var count = 0
        for caller in callers { count += try await caller.value }
        #expect(try await ledgers[2].balance(of: "x") == count)
        try await expectEqualCopies(Array(ledgers[1...]))
        await leave(nodes)
    }

    @Test("A canary's dedicated thread answers a query that arrives during an update")
    func queryInAnUpdate() async throws {
        let latch = Latch.named(#function)
        defer { latch.open() }
        try await withCluster(of: 3) { nodes in
            let options = CanarySetting.dedicatedThread.options
            let slow = try await hostEverywhere("slow", on: nodes, options: options) { Slow(actorSystem: $0) }
            _ = try await slow[1].pipeline.pass(#function)
            try await latch.waitForArrivals(1)
            let query = Task.immediate { try await slow[0].reading(.leased).numbers() }
            await reachPoller(of: nodes[0])
            latch.open()
            #expect(try await query.value == [0])
        }
    }

    @Test("A forwarded call keeps its outcome if the canary is lost during its retry")
    func repeatedCall() {
        let ids = [1, 2, 3].map {
            ForwardedCalls.Origin(id: EffectID(group: "source", place: EffectID.Place(version: $0, index: 0)))
        }
        var calls = ForwardedCalls()
        _ = calls.note(ids[1], upTo: ids[1].id.place, [])
        #expect(
            ids.map { calls.skip($0, because: "lost").map(\.outcome) } == [[], [], [EncodedOutcome(reason: "lost")]])
    }

    @Test("An update runs on the canary first, even during a view change", arguments: CanarySetting.allCases)
    func viewChangeInAnUpdate(setting: CanarySetting) async throws {
        let name = "\(#function) \(setting)"
        let latch = Latch.named(name)
        defer { latch.open() }
        let nodes = try await setting.cluster.found()
        let slow = try await hostEverywhere("slow", on: nodes, options: setting.options) { Slow(actorSystem: $0) }
        let call = try await slow[1].pipeline.pass(name)
        try await latch.waitForArrivals(1)
        await nodes[2].membership.leave(isAbrupt: true)
        while try await slow[1].group.channel.onPoller({ loop, _ in !loop.isWedged }) {
            try await Task.yieldUnlessCancelled()
        }
        #expect(latch.arrivals == 1)
        latch.open()
        #expect(try await call.value == 1)
        for handle in slow[...1] { #expect(try await handle.numbers() == [0]) }
        await leave(nodes)
    }
}
