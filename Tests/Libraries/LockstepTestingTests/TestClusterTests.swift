import Distributed
import Foundation
import Lockstep
import LockstepTesting
import Testing

/// Counts, by calls and by timers.
@Replicated
distributed actor Meter {
    private var count = 0

    @discardableResult
    distributed func add() -> Int {
        count += 1
        return count
    }

    distributed func add(inSeconds seconds: Int) { timer(after: .seconds(seconds)).add() }

    distributed func addEveryMinute() {
        count += 1
        timer(after: .seconds(60)).addEveryMinute()
    }

    distributed func relay(inSeconds seconds: Int) { timer(after: .seconds(seconds)).callOther(seconds) }

    distributed func callOther(_ seconds: Int) {
        call(Meter.Handle(named: "other")).add(inSeconds: seconds)
    }

    distributed func time() -> Timestamp { context.now }

    @Query distributed func value() -> Int { count }
}

@Suite("A test cluster", .timeLimit(.minutes(1)))
struct TestClusterTests {
    @MainActor
    @Test("A test on the main actor uses its own variables inside a cluster")
    func mainActor() async throws {
        final class Model { var sums: [Int] = [] }
        let model = Model()
        try await withCluster(of: 2) { nodes in
            MainActor.assertIsolated()
            model.sums.append(try await hostEverywhere("meter", on: nodes) { Meter(actorSystem: $0) }[0].add())
        }
        try await withTestCluster(of: 2) { cluster in
            model.sums.append(try await cluster.host("meter") { Meter(actorSystem: $0) }["b"].add())
        }
        try await checkDeterminism(of: { Meter(actorSystem: $0) }) { model.sums.append(try await $0.add()) }
        #expect(model.sums == [1, 1, 1])
    }

    @Test("A durable group keeps its state through a restart of all nodes, and a group in memory begins anew")
    func restart() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let kept = try await cluster.host("kept") { Meter(actorSystem: $0) }
            let lost = try await cluster.host("lost", options: GroupOptions()) { Meter(actorSystem: $0) }
            for group in [kept, lost] { try await group["a"].add() }
            try await cluster.restart()
            #expect(try await [kept["c"].add(), lost["c"].add()] == [2, 1])
        }
    }

    @Test("A node that restarts hosts the groups of its libraries again")
    func libraries() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await cluster["a"].nodeLocal { try await $0.host("library") { Meter(actorSystem: $0) } }
            for _ in 0..<2 {
                try await cluster.restart()
                let meter = try Meter.resolve(id: "library", using: cluster["a"].actorSystem)
                #expect(try await meter.value() == 0)
            }
        }
    }

    @Test("A node that was crashed and started has the updates that it missed", arguments: [false, true])
    func crash(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let meter = try await cluster.host("meter") { Meter(actorSystem: $0) }
            try await meter["a"].add()
            try await cluster.crash(["a"])
            #expect(throws: TestClusterError.self) { try cluster["a"] }
            #expect(try await meter["b"].add() == 2)
            try await cluster.start(["a"])
            #expect(try await meter["a"].value() == 2)
        }
    }

    @Test(
        "Only the majority of a partition takes updates, and all nodes agree after the repair",
        arguments: [false, true])
    func partition(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let meter = try await cluster.host("meter") { Meter(actorSystem: $0) }
            try await meter["a"].add()
            try await cluster.partition(["a"])
            await #expect(throws: LockstepError.self) { try await meter["a"].add() }
            #expect(try await meter["b"].add() == 2)
            try await meter["b"].add(inSeconds: 600)
            try await cluster.advanceClock(by: .seconds(600))
            try await cluster.heal()
            #expect(try await meter["a"].add() == 4)
        }
    }

    @Test(
        "An hour passes at once, and every timer runs at its time",
        arguments: [GroupOptions.Execution.dedicatedThread, nil])
    func clock(execution: GroupOptions.Execution?) async throws {
        try await withTestCluster(of: 3) { cluster in
            var options = GroupOptions()
            if let execution { options.execution = execution }
            let meter = try await cluster.host("meter", options: options) { Meter(actorSystem: $0) }
            let start = try await meter["b"].time()
            try await meter["b"].addEveryMinute()
            try await meter["b"].add(inSeconds: 7200)
            try await cluster.advanceClock(by: .seconds(3600))
            #expect(try await meter["c"].value() == 61)
            #expect(try await meter["c"].time() - start >= .seconds(3600))
        }
    }

    @Test("A timer of a durable group keeps its time through an advance of the clock and a restart")
    func clockAndRestart() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let meter = try await cluster.host("meter") { Meter(actorSystem: $0) }
            try await meter["a"].add(inSeconds: 3600)
            try await cluster.advanceClock(by: .seconds(3000))
            try await cluster.restart()
            #expect(try await meter["b"].value() == 0)
            try await cluster.advanceClock(by: .seconds(600))
            #expect(try await meter["b"].value() == 1)
        }
    }

    @Test("A timer that became due while all nodes were down has run when the clock has advanced")
    func clockRightAfterAStart() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let meter = try await cluster.host("meter") { Meter(actorSystem: $0) }
            try await meter["a"].addEveryMinute()
            try await cluster.restart()
            try await cluster.advanceClock(by: .seconds(600))
            #expect(try await meter["b"].value() == 11)
        }
    }

    @Test("The clock waits for a call between groups, and passes over a node that has left and a suspended group")
    func clockAndOtherGroups() async throws {
        try await withTestCluster(of: 3) { cluster in
            let other = try await cluster.host("other") { Meter(actorSystem: $0) }
            let meter = try await cluster.host("meter") { Meter(actorSystem: $0) }
            let frail = try await cluster.host("frail", placement: .replicas(3)) { Meter(actorSystem: $0) }
            try await frail["a"].add(inSeconds: 60)
            try await cluster["c"].leave()
            for _ in 0..<10 { try await meter["a"].relay(inSeconds: 600) }
            try await cluster.advanceClock(by: .seconds(1201))
            #expect(try await other["b"].value() == 10)
        }
    }

    @Test("Any two nodes serve a durable group that all three have hosted")
    func anyMajority() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let meter = try await cluster.host("meter") { Meter(actorSystem: $0) }
            try await cluster.crash(["c"])
            try await meter["a"].add()
            try await cluster.crash(["a"])
            try await cluster.start(["c"])
            #expect(try await meter["c"].value() == 1)
        }
    }

    @Test("Requests that could only time out are refused at once")
    func hopeless() async throws {
        try await withTestCluster(of: 3) { cluster in
            try await cluster.partition(["a"])
            await #expect(throws: TestClusterError.self) { try await cluster.host("meter") { Meter(actorSystem: $0) } }
            try await cluster.restart()
            try await cluster.crash(["b", "c"])
            try await cluster.crash(["a"])
            await #expect(throws: TestClusterError.self) { try await cluster.start(["b", "c"]) }
            await #expect(throws: TestClusterError.self) { try await cluster.start(["a"]) }
        }
    }

    @Test("A cluster that has ended holds no descriptors")
    func releasesDescriptors() async {
        // An exit test blocks its thread.
        await withTaskExecutorPreference(OwnThreads()) {
            _ = await #expect(processExitsWith: .success) {
                func descriptors() throws -> Int {
                    try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count
                }
                var counts: [Int] = []
                for _ in 0..<3 {
                    try await withTestCluster(of: 3) { cluster in
                        try await cluster.host("meter") { Meter(actorSystem: $0) }["a"].add()
                        try await cluster.restart()
                    }
                    counts.append(try descriptors())
                }
                // Threads and connections end a little later.
                for _ in 0..<200 where try descriptors() > counts[0] { try await Task.sleep(for: .milliseconds(50)) }
                #expect(try descriptors() <= counts[0], "\(counts)")
            }
        }
    }

    @Test("A wrong name, a node in the wrong state and a clock that would go back are errors")
    func badInput() async throws {
        try await withTestCluster(of: 1) { cluster in
            await #expect(throws: TestClusterError.self) { try await cluster.partition(["x"]) }
            await #expect(throws: TestClusterError.self) { try await cluster.start(["a"]) }
            await #expect(throws: TestClusterError.self) { try await cluster.advanceClock(by: .seconds(-1)) }
            await #expect(throws: TestClusterError.self) { try await cluster.advanceClock(by: .seconds(Int64.max)) }
        }
        await #expect(throws: TestClusterError.self) { try await withTestCluster(of: 0) { _ in } }
    }
}
