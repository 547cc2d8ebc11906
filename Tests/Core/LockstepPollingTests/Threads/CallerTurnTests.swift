import Foundation
import LockstepCoreTesting
import LockstepFabric
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

/// Tasks that call leave the language's threads to others in time.
@Suite("Callers that run the poller's loop", .timeLimit(.minutes(1)))
struct CallerTurnTests {
    /// As many as there are threads, each in a loop of calls that are answered at once.
    @Test("Tasks that call in a loop do not starve other tasks")
    func loops() async throws {
        try await withCluster(of: 1) { nodes in
            let ledger = try await nodes[0].host("ledger") { Ledger(actorSystem: $0) }
            let isOver = Flag()
            await withTaskGroup(of: Void.self) { group in
                for _ in 0..<2 * ProcessInfo.processInfo.activeProcessorCount {
                    group.addTask {
                        while !isOver.isSet.load(ordering: .relaxed) { _ = try? await ledger.deposit(1, to: "x") }
                    }
                }
                group.addTask {
                    try? await Task.sleep(for: .milliseconds(10))
                    isOver.isSet.store(true, ordering: .relaxed)
                }
            }
            #expect(try await ledger.balance(of: "x") > 0)
        }
    }

    @Test("An update that may block runs on the node's own thread")
    func blocking() async throws {
        try await withCluster(of: 1) { nodes in
            let places = try await nodes[0].host("places") { Places(actorSystem: $0) }
            // The node's thread sleeps meanwhile, so that the caller may do its work.
            for _ in 0..<5 {
                try await Task.sleep(for: .milliseconds(20))
                _ = try await places.quick()
            }
            try await Task.sleep(for: .milliseconds(20))
            #expect(try await places.unknown() == "lockstep-poller")
            try await Task.sleep(for: .milliseconds(20))
            #expect(try await places.unknownQuery() == "lockstep-poller")
        }
    }

    /// A task that does the sleeping thread's work stops as soon as there is something else to do.
    @Test("A long query handed to the poller is answered despite concurrent queries")
    func leftToTheThread() async throws {
        try await withCluster(of: 1) { nodes in
            let places = try await nodes[0].host("places") { Places(actorSystem: $0) }
            let others = try await nodes[0].host("others") { Places(actorSystem: $0) }
            let isOver = Flag()
            async let rest: Void = {
                while !isOver.isSet.load(ordering: .relaxed) { _ = try await others.reading(.local).long() }
            }()
            defer { isOver.isSet.store(true, ordering: .relaxed) }
            for _ in 0..<10_000 { _ = try await places.reading(.local).long() }
            isOver.isSet.store(true, ordering: .relaxed)
            try await rest
        }
    }

    @Test("A method counts as short after three short runs, until a long one")
    func pace() {
        var pace = MethodPace()
        #expect(pace.begin(1) == nil)
        var answers: [Bool] = []
        for _ in 0..<3 {
            answers.append(pace.isShort(1))
            #expect(pace.begin(2) == nil)
            pace.end(1, begunAt: pace.begin(1) ?? 0)
        }
        answers += [pace.isShort(1), pace.isShort(2)]
        // It began when the machine did.
        pace.end(1, begunAt: 0)
        answers.append(pace.isShort(1))
        #expect(answers == [false, false, false, true, false, false])
    }
}

private final class Flag: Sendable {
    let isSet = Atomic(false)
}

/// Says on which thread its methods run.
@Replicated
distributed actor Places {
    private var runs = 0

    distributed func quick() -> String {
        runs += 1
        return place()
    }

    distributed func unknown() -> String {
        runs += 1
        return place()
    }

    @Query
    distributed func unknownQuery() -> String { place() }

    /// Never short enough for a task.
    @Query
    distributed func long() -> Int {
        let end = ContinuousClock.now + .nanoseconds(MethodPace.limit)
        while ContinuousClock.now < end {}
        return runs
    }
}

private func place() -> String { KernelFile.line("/proc/thread-self/comm") ?? "" }
