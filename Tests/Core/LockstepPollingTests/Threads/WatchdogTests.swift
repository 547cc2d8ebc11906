import LockstepCoreTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("The poller watchdog", .timeLimit(.minutes(1)))
struct WatchdogTests {
    @Test("The watchdog counts consecutive checks without progress")
    func countsLooksThatFindTheSameStep() {
        let progress = PollerProgress()
        var stall = StallCount()
        progress.begin(groupIndex: 3)
        progress.begin(method: 7, size: 20)
        #expect((0...4).map { _ in stall.note(progress.snapshot) } == [0, 1, 2, 3, 4])
        #expect(progress.snapshot.groupIndex == 3 && progress.snapshot.method == 7 && progress.snapshot.size == 20)
        progress.step()
        #expect((0...1).map { _ in stall.note(progress.snapshot) } == [0, 1])
    }

    @Test("A parked poller does not count as stalled")
    func letsOneSleep() {
        let progress = PollerProgress()
        var stall = StallCount()
        progress.park()
        #expect((0..<9).allSatisfy { _ in stall.note(progress.snapshot) == 0 })
        progress.unpark()
        progress.endGroup()
        #expect(progress.snapshot.groupIndex == nil)
    }

    @Test(
        "A lone member stays through a long update, and its calls end at their deadlines", arguments: [1, 2])
    func alone(pollers: Int) async throws {
        let log = LogLines()
        let configure: @Sendable (inout NodeConfiguration) -> Void = {
            $0.stallTimeout = .milliseconds(200)
            $0.callTimeout = .milliseconds(500)
            $0.pollers = .count(pollers)
        }
        try await withCluster(of: 1, logger: log.logger, configure: configure) { nodes in
            let name = "\(#function) \(pollers)"
            let latch = Latch.named(name)
            defer { latch.open() }
            var options = GroupOptions()
            options.poller = pollers - 1
            let slow = try await nodes[0].host("slow", options: options) { Slow(actorSystem: $0) }
            #expect(try await slow.append(1) == 1)
            let stuck = try await slow.pipeline.pass(name)
            let behind = try await slow.pipeline.append(2)
            for call in [code(of: stuck), code(of: behind)] { #expect(await call() == .outcomeUnknown) }
            #expect(await code { _ = try await slow.numbers() } == .notExecuted)
            try await log.wait(for: "an update takes long", "pass(_:)", "bytes")
            latch.open()
            while try await slow.numbers() != [1, 0, 2] { try await Task.yieldUnlessCancelled() }
        }
    }

    @Test("A query that exceeds the stall timeout is logged as a query, with its name")
    func logsALongQueryAsAQuery() async throws {
        let log = LogLines()
        let configure: @Sendable (inout NodeConfiguration) -> Void = { $0.stallTimeout = .milliseconds(200) }
        try await withCluster(of: 1, logger: log.logger, configure: configure) { nodes in
            let name = #function
            let latch = Latch.named(name)
            defer { latch.open() }
            let slow = try await nodes[0].host("slow") { Slow(actorSystem: $0) }
            let query = Task { try await slow.look(name) }
            try await log.wait(for: "takes long", "look(_:)")
            #expect(log.lines.contains { $0.contains("a query takes long") })
            latch.open()
            _ = try await query.value
        }
    }

    @Test("No member leaves when an update is slow on all of them", arguments: [1, 2])
    func isNotStuckWhereAllAreSlow(groups: Int) async throws {
        let configure: @Sendable (inout NodeConfiguration) -> Void = {
            $0.stallTimeout = .milliseconds(800)
            // Members tell each other with their heartbeats.
            $0.failureTimeout = .seconds(1)
            $0.pollers = .count(groups)
        }
        try await withCluster(of: 3, configure: configure) { nodes in
            var slow: [[Slow.Handle]] = []
            for poller in 0..<groups {
                var options = GroupOptions()
                options.poller = poller
                slow.append(
                    try await hostEverywhere(GroupID("slow-\(poller)"), on: nodes, options: options) {
                        Slow(actorSystem: $0)
                    })
            }
            for handle in slow.joined() { _ = try await handle.append(1) }
            var calls: [Call<Void>] = []
            for group in slow { calls.append(try await group[0].pipeline.rest(milliseconds: 1600)) }
            for call in calls { try await call.value }
            for handle in slow.joined() { _ = try await handle.append(1) }
            #expect(nodes[0].membership.view.number == 1)
        }
    }

    @Test("A cluster restarts although an update in its log takes longer than the stall timeout")
    func replaysASlowUpdate() async throws {
        try await withTestCluster(of: 1, durable: true, configure: { $0.stallTimeout = .milliseconds(400) }) {
            cluster in
            let slow = try await cluster.host("slow") { Slow(actorSystem: $0) }
            try await slow["a"].rest(milliseconds: 1200)
            _ = try await slow["a"].append(1)
            try await cluster.restart()
            #expect(try await slow["a"].numbers().last == 1)
        }
    }

    @Test("Two members stuck in queries leave only if a third is healthy")
    func twoMembersThatHangInQueriesLeaveIfAThirdIsWell() {
        func verdict(_ others: Duration...) -> StallVerdict {
            StallVerdict(after: .seconds(11), limit: .seconds(10), others: others, isAhead: false, isOwn: true)
        }
        #expect(verdict(.seconds(11), .zero) == .leaves)
        #expect(verdict(.seconds(11), .seconds(11)) == .stays)
    }

    @Test("A stuck member leaves when the others make progress")
    func isStuckWhereOthersGoOn() async throws {
        let log = LogLines()
        let configure: @Sendable (inout NodeConfiguration) -> Void = { $0.stallTimeout = .milliseconds(300) }
        try await withCluster(of: 3, logger: log.logger, configure: configure) { nodes in
            let latch = Latch.named(#function)
            defer { latch.open() }
            var options = GroupOptions()
            options.usesCanary = false
            let slow = try await hostEverywhere("slow", on: nodes, options: options) { Slow(actorSystem: $0) }
            let call = try await slow[0].pipeline.passFirst(#function)
            try await log.wait(for: "its thread is stuck", "passFirst(_:)")
            _ = try? await call.value
            while nodes.count(where: { $0.membership.view.members.count == 2 }) < 2 {
                try await Task.yieldUnlessCancelled()
            }
        }
    }

    @Test("An update that never ends removes only the canary")
    func givesUpAnUpdateThatDoesNotEnd() async throws {
        try await withCluster(of: 3, configure: { $0.stallTimeout = .milliseconds(100) }) { nodes in
            let latch = Latch.named(#function)
            defer { latch.open() }
            var options = GroupOptions()
            options.usesCanary = true
            let slow = try await hostEverywhere("slow", on: nodes, options: options) { Slow(actorSystem: $0) }
            #expect(await code { _ = try await slow[1].pass(#function) } == .replicaCrashed)
            #expect(latch.arrivals == 1)
            #expect(try await slow[2].append(1) == 1)
            #expect(nodes[1].membership.view.members.map(\.name) == ["b", "c"])
        }
    }

    @Test("A member whose poller is blocked by a task leaves the view")
    func theOthersHearThatItLeaves() async throws {
        let log = LogLines()
        let configure: @Sendable (inout NodeConfiguration) -> Void = {
            if $0.name == "a" { $0.stallTimeout = .milliseconds(400) }
        }
        try await withCluster(of: 3, logger: log.logger, configure: configure) { nodes in
            let latch = Latch.named(#function)
            defer { latch.open() }
            let slow = try await hostEverywhere("slow", on: nodes) { Slow(actorSystem: $0) }
            Task(executorPreference: nodes[0].executor) { pass(latch) }
            _ = try await nodes[1].view { $0.members.count == 2 }
            _ = try await slow[1].append(1)
            try await log.wait(for: "a task that runs on it")
        }
    }

    @Test("A stall timeout of zero is rejected")
    func needsALimit() async {
        var configuration = NodeConfiguration(cluster: "x", name: "a", expecting: 1)
        configuration.stallTimeout = .zero
        let wrong = configuration
        #expect(await code { _ = try await Node.join(wrong) } == .invalidConfiguration)
    }
}

private func code<Value: Sendable>(of call: Call<Value>) -> () async -> LockstepError.Code? {
    { await code { _ = try await call.value } }
}

private func pass(_ latch: Latch) { latch.pass() }
