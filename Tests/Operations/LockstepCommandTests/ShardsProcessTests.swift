import Distributed
@_spi(Services) import LockstepShards
import LockstepTestSupport
import LockstepTesting
import Testing

@Replicated
distributed actor Tallies {
    private var counts = KeyedMap<Int, Int>()

    @Keyed(by: "key")
    distributed func add(to key: Int) { counts[key, default: 0] += 1 }
}

@Suite("The shards command")
struct ShardsProcessTests {
    @Test("`shards` resizes and verifies a sharded actor, and `status` shows a table of its shards")
    func resizesAndVerifies() async throws {
        let cluster = "shards-\(UInt64.random(in: .min ... .max))"
        let node = try await Node.join(NodeConfiguration(cluster: cluster, name: "a", expecting: 1))
        func run(_ words: String...) async throws -> CommandRun {
            try await CommandRun(words + ["--cluster", cluster])
        }
        func rows(_ run: CommandRun) -> [String] { run.lines.map { $0.split(separator: " ").joined(separator: " ") } }
        let tallies = try await node.host("tallies", shards: 1) { Tallies(actorSystem: $0) }
        _ = try await node.host("plain") { Tallies(actorSystem: $0) }
        // Their slots are 9842, 5649 and 1584.
        for key in 1...3 { try await tallies.add(to: key) }

        let resize = try await run("shards", "resize", "tallies", "--to", "2")
        #expect(resize.status == .code(0) && resize.text == "\"tallies\" has 2 shards.", "\(resize.text)")
        let verify = try await run("shards", "verify", "tallies")
        #expect(verify.status == .code(0) && rows(verify)[1...2] == ["0 8,192 2 0", "1 8,192 1 0"], "\(verify.text)")
        let status = try await run("status")
        for row in ["tallies: Tallies in 2 shards, active", "0 2 0 active a", "1 1 0 active a"] {
            #expect(rows(status).contains(row), "\(status.text)")
        }
        #expect(status.text.contains("replicas by member: a 2") && !status.text.contains("tallies/1"))

        let plain = try await run("shards", "verify", "plain")
        #expect(plain.status == .code(1) && plain.text.contains("\"plain\" is no sharded actor"), "\(plain.text)")
        #expect(try await run("shards", "resize", "tallies", "--to", "0").status == .code(1))
        #expect(try await run("shards", "repair", "tallies").text.contains("Add --accept-loss"))
        await node.leave()
    }
}
