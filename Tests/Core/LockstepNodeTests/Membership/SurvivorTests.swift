import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// Remembers the names of the members that it was told are gone.
@Replicated
distributed actor Mourner: ViewAware {
    private var names: [String] = []

    func viewChanged(_ view: GroupView) { names += view.change.silent.map(\.name) }

    @Query
    distributed func silent() -> [String] { names }
}

@Suite("The state of a survivor in a new cluster", .timeLimit(.minutes(2)))
struct SurvivorTests {
    private func host(on nodes: [Node], _ options: GroupOptions = GroupOptions()) async throws -> [Diary.Handle] {
        try await hostEverywhere("notes", on: nodes, options: options) { Diary(actorSystem: $0) }
    }

    private func numbers(of diary: Diary.Handle) async throws -> [Int] {
        try await diary.group.outlivingInterruptions { try await diary.all() }
    }

    @Test(
        "The state survives without a report if the other voters cannot have continued",
        arguments: [GroupOptions.Execution.inline, .dedicatedThread])
    func currentCopy(execution: GroupOptions.Execution) async throws {
        var options = GroupOptions()
        options.execution = execution
        options.outdatedCopy = .refuse
        try await HostCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            let notes = try await host(on: nodes, options)
            await nodes[2].leave()
            try await notes[1].add(0..<3)
            await cluster.nodes.crash("b")

            let again = try await host(on: cluster.start("bc"), options)
            #expect(try await again[1].add(3) == 4)
            #expect(try await numbers(of: notes[0]) == [0, 1, 2, 3])
            #expect(try await again[0].group.status().stateLoss == nil)
        }
    }

    @Test(
        "The program chooses what becomes of a copy that may be outdated, and the members report it",
        arguments: [GroupOptions.OutdatedCopy.keep, .discard, .refuse])
    func outdatedCopy(choice: GroupOptions.OutdatedCopy) async throws {
        var options = GroupOptions()
        options.outdatedCopy = choice
        try await HostCluster.with { cluster in
            let notes = try await host(on: cluster.start("abc"), options)
            try await notes[0].add(0)
            await cluster.nodes.crash("bc")

            let nodes = try await cluster.start("b")
            guard choice != .refuse else {
                let failure = await code { _ = try await host(on: nodes, options)[0].all() }
                return #expect(failure == .stateLost)
            }
            let again = try await host(on: nodes, options)[0]
            #expect(try await again.all() == (choice == .keep ? [0] : []))
            #expect(try await again.group.status().stateLoss?.contains("may have continued") == true)
            try await cluster.nodes.lines.wait(for: "may have lost acknowledged updates")
        }
    }

    @Test("A copy is reported as outdated if a data directory knows of a cluster that the survivor has missed")
    func missedCluster() throws {
        let ending = CopySummary.Ending(incarnation: 1, founding: 10, voters: [1, 2], majority: 2)
        let copy = CopySummary(
            origin: HistoryID(value: 1), cluster: Timestamp(nanoseconds: 10), view: 2, level: 1, updates: 5,
            ending: ending)
        for previousFounding in [10, 20] as [Int64] {
            guard case .copy(_, _, let loss) = Beginning([7: copy], after: previousFounding, isOnEveryMember: true)
            else {
                throw CancellationError()
            }
            #expect((loss == nil) == (previousFounding == 10))
        }
    }

    @Test("A witness reports a state that was lost with all its replicas")
    func witnessRemembers() async throws {
        try await HostCluster.with { cluster in
            async let replicas = { [cluster] in try await cluster.start("ab") }()
            let witness = try await Node.join(
                cluster.configuration(of: "c") {
                    $0.role = .witness
                    $0.dataDirectory = nil
                })
            try await host(on: replicas)[0].add(0)
            await cluster.nodes.crash("ab")
            #expect(try await host(on: cluster.start("b"))[0].all().isEmpty)
            try await cluster.nodes.lines.wait(for: "may have lost acknowledged updates")
            await witness.leave()
        }
    }

    @Test("An actor hears that all replicas of the earlier cluster are gone")
    func actorIsTold() async throws {
        try await HostCluster.with { cluster in
            let first = try await hostEverywhere("mourner", on: cluster.start("abc")) { Mourner(actorSystem: $0) }
            #expect(try await first[0].silent().isEmpty)
            await cluster.nodes.crash("bc")
            let again = try await hostEverywhere("mourner", on: cluster.start("b")) { Mourner(actorSystem: $0) }
            #expect(try await again[0].silent() == ["a", "b", "c"])
        }
    }

    @Test("The only replica of a group returns after a long partition, and the group continues with its state")
    func onlyReplicaReturns() async throws {
        try await withTestCluster(of: 3, configure: { $0.failureTimeout = .milliseconds(500) }) { cluster in
            let notes = try await cluster.host("notes", placement: .replicas(1)) { Diary(actorSystem: $0) }
            try await notes["a"].add(0)
            #expect(try await notes["a"].group.status().placement.replicas == ["a"])
            try await cluster.partition(["a"])
            while await code(of: { _ = try await notes["c"].within(.seconds(1)).all() }) != .stateLost {
                try await Task.sleep(for: .milliseconds(10))
            }
            try await cluster.heal()
            while (try? await notes["c"].all()) != [0] { try await Task.sleep(for: .milliseconds(10)) }
        }
    }
}
