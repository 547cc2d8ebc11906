import Logging
import Testing

@testable import Lockstep
@testable import LockstepFixtures

@Replicated
private distributed actor Talker {
    private var count = 0

    distributed func say(_ word: String) {
        context.logger.info("said \(word)", metadata: ["number": "\(next())"])
    }

    private func next() -> Int {
        count += 1
        return count
    }

    @Query distributed func total() -> Int { count }

    @Query distributed func ask(_ word: String) { context.logger.info("said \(word)") }
}

@Suite("The logger of an update", .timeLimit(.minutes(2)))
struct UpdateLoggerTests {
    @Test("A line is written once, although three replicas run its update, replay it, and lose their oldest member")
    func once() async throws {
        try await DurableCluster.with { cluster in
            func start() async throws -> [Talker.Handle] {
                var talkers: [Talker.Handle] = []
                for node in try await cluster.start("abc") {
                    talkers.append(
                        try await node.host("talker", options: DurableCluster.options) { Talker(actorSystem: $0) })
                }
                return talkers
            }
            func say(_ word: String, through talker: Talker.Handle) async throws {
                try await talker.say(word)
                try await cluster.lines.wait(for: "said \(word)", "talker", "version")
            }
            try await say("first", through: start()[2])
            await cluster.crash()
            let talkers = try await start()
            try await talkers[1].ask("query")
            try await cluster.lines.wait(for: "said query")
            try await say("second", through: talkers[2])
            for talker in talkers { #expect(try await talker.total() == 2) }
            let oldest = try await talkers[0].group.status().placement.replicas[0]
            await cluster.crash(oldest)
            try await say("third", through: talkers[oldest == "c" ? 0 : 2])
            await cluster.stop()
            let words = cluster.lines.lines.filter { $0.hasPrefix("said") }.map { $0.split(separator: " ")[1] }
            #expect(words == ["first", "query", "second", "third"])
        }
    }
}
