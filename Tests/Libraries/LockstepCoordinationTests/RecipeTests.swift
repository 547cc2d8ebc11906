import Foundation
import Lockstep
import LockstepTesting
import Testing

@testable import LockstepCoordination

@Suite("The recipes of the articles on coordination", .timeLimit(.minutes(2)))
struct RecipeTests {
    @Test("The tested recipes are those of the articles")
    func recipesAreCurrent() throws {
        let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        let tested = try String(contentsOf: folder.appendingPathComponent("Recipes.swift"), encoding: .utf8).filter {
            !$0.isWhitespace
        }
        let articles = try FileManager.default.contentsOfDirectory(
            at: folder.appendingPathComponent("../../../Sources/Libraries/LockstepCoordination/Documentation.docc"),
            includingPropertiesForKeys: nil)
        let blocks = try articles.flatMap {
            try String(contentsOf: $0, encoding: .utf8).components(separatedBy: "```swift").dropFirst()
        }
        try #require(!blocks.isEmpty)
        for block in blocks {
            let lines = block.components(separatedBy: "\n").prefix { $0 != "```" }.filter { !$0.hasPrefix("import ") }
            let isTested = tested.contains(lines.joined().filter { !$0.isWhitespace })
            #expect(isTested, "Recipes.swift lacks \(lines)")
        }
    }

    @Test("Every recipe works through a pause of its node, and again after a restart of all nodes")
    func pauseAndRestart() async throws {
        try await InterruptedCluster.run { cluster in
            let storage = Recipes.Storage()
            try await runAll(in: cluster, storage, round: 1)
            try await cluster.nodes.restart()
            try await runAll(in: cluster, storage, round: 2)
        }
    }

    /// Runs the recipes on `c`. The recipes that wait begin before the pause.
    private func runAll(in cluster: InterruptedCluster, _ storage: Recipes.Storage, round: Int) async throws {
        let shared = try await cluster.start()
        let a = shared[0]
        let node = try cluster.nodes["c"]
        let c = shared[2]
        let recipes = Recipes()
        let endless: [Task<Void, any Error>] = [
            Task { try await recipes.runScheduler(node, as: "carol") }, Task { try await recipes.follow(c) },
            Task { try await recipes.watchSettings(c) }, Task { try await recipes.listen(c) },
            Task { await recipes.sweep(node) },
        ]
        defer { for task in endless { task.cancel() } }
        for line in ["leading", "carol", "1 settings", "fire", "mine"] { try await recipes.wait(for: line) }
        let holds = try await [
            a.lock("runway").acquire(), a.lock("runway-3").acquire(), a.semaphore("uploads", permits: 8).acquire(8),
        ]
        try await a.countdownLatch("warm", count: 3).reset()
        let waiting = [
            Task { try await recipes.land(c) }, Task { try await recipes.start(node) },
            Task { try await recipes.work(c) },
            Task { try await recipes.importAll(c) }, Task { try await recipes.warmUp(c) },
        ]
        for key in ["lock/runway", "lock/runway-3", "semaphore/uploads"] { try await waiters(at: key, a, are: 1) }
        try await c.countdownLatch("warm", count: 1).wait()

        let settings = a.map("settings", of: String.self)
        try await cluster.pause {
            recipes.lines.withLock { $0 = [] }
            try await settings.set("large", for: "theme/font")
            for hold in holds { await hold.release() }
        }

        for line in ["leading", "carol", "2 settings", "some alerts", "mine"] { try await recipes.wait(for: line) }
        try await settings.set(nil, for: "theme/font")
        try await a.topic("alerts", of: String.self).publish("flood")
        for line in ["theme/font is gone", "flood"] { try await recipes.wait(for: line) }
        let others = shared[..<2].map { other in
            Task {
                try await recipes.importAll(other)
                try await recipes.warmUp(other)
            }
        }
        for task in waiting + others { try await task.value }
        for task in shared.map({ one in Task { try await recipes.simulate(one, steps: 2) } }) { try await task.value }

        try await recipes.publish("news", in: storage, from: node)
        try await recipes.share(c)
        try await recipes.wait(for: "order \(round)")
        #expect(try await a.register("plan", of: Recipes.Plan.self).get()?.value.route.count == round)
        try await recipes.consume(c)
        let jobs = a.queue("jobs", of: String.self, retries: RetryPolicy(attemptsMax: 1))
        try await jobs.add("bad")
        await #expect(throws: Recipes.Storage.Refused.self) {
            try await jobs.withNext { _ -> Int in throw Recipes.Storage.Refused() }
        }
        try await recipes.look(c)
        #expect(try await jobs.withNext { $0 } == "bad")

        var configuration = ClientConfiguration(cluster: node.configuration.cluster)
        configuration.seeds = node.configuration.seeds
        configuration.security = .plaintext
        configuration.key = node.configuration.key
        let client = try await Client.connect(configuration)
        try await recipes.land(client)
        await client.close()
    }
}

extension Recipes {
    fileprivate func wait(for prefix: String) async throws {
        while !lines.withLock({ $0.contains { $0.hasPrefix(prefix) } }) { try await Task.sleep(for: .milliseconds(10)) }
    }
}
