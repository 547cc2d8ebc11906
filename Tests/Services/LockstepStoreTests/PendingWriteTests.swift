import Lockstep
import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepStore

/// The disk of the second node pauses, so a write stays pending at the first node. A cluster of two cannot demote a member.
@Suite("Reads of the store while a write is pending", .timeLimit(.minutes(2)))
struct PendingWriteTests {
    private func withDurableStore(_ body: (TestStore) async throws -> Void) async throws {
        try await withTestCluster(of: 2, durable: true) { cluster in
            try await TestStore.run(
                on: cluster.names.map { try cluster[$0] }, options: GroupOptions(durability: .everyMember), body)
        }
    }

    /// Sends a write, and returns when it is on the first node's disk, and a read of the key "busy" waits until its deadline.
    private func makePending(_ command: [String], in store: TestStore) async throws {
        let group = try await store.namespaces[0].shards.shards.shard(0).group
        let former = try await group.status().storage?.version
        await store.clients[0].send(bytes: RedisClient.bytes(of: command))
        while try await group.status().storage?.version == former { try await Task.sleep(for: .milliseconds(2)) }
        let key: ByteString = "busy"
        let runner = CommandRunner(store.namespaces[0])
        while (try? await runner.read(Request([["GET", key]]), with: [key.keyPosition], within: .milliseconds(300)))
            != nil
        {}
    }

    @Test("Reads that may see the write wait for it, and do not hold up the reads of another key")
    func otherKey() async throws {
        try await withDurableStore { store in
            try await store.clients[0]("MSET quiet 1 other 2", "RPUSH list usy")
            let reads = [
                (["GET", "busy"], "3"), (["MGET", "quiet", "busy"], "[1, 3]"), (["DBSIZE"], "4"),
                (["SCAN", "0", "MATCH", "busy"], "[0, [busy]]"), (["SORT_RO", "list", "ALPHA", "GET", "b*"], "[3]"),
                (["EVAL_RO", "return redis.call('get', 'busy')", "1", "quiet"], "3"),
            ]
            let readers = try reads.map { _ in try RedisClient(store.servers[0]) }
            // The first run of a script is a write, which caches the script.
            _ = try await store.clients[0].replies(to: reads.map(\.0))
            try await store.nodes[1].withPausedDisk {
                try await makePending(["SET", "busy", "3"], in: store)
                for (reader, read) in zip(readers, reads) { await reader.send(bytes: RedisClient.bytes(of: read.0)) }
                for server in store.servers {
                    #expect(try await RedisClient(server)("GET quiet", "MGET quiet other") == "[1, 2]")
                }
            }
            for (reader, read) in zip(readers, reads) { #expect(try await reader.reply() == read.1) }
        }
    }

    @Test(
        "A read waits for a write that does not have its key as the first argument",
        arguments: [
            ["EVAL", "redis.call('del', 'busy')", "1", "other"], ["FLUSHALL"], ["RENAME", "other", "busy"],
            ["SORT", "none", "STORE", "busy"],
        ])
    func indirectWrite(command: [String]) async throws {
        try await withDurableStore { store in
            try await store.clients[0]("MSET busy 1 other 2")
            let reader = try RedisClient(store.servers[0])
            try await store.nodes[1].withPausedDisk {
                try await makePending(command, in: store)
                await reader.send("GET busy")
            }
            #expect(try await reader.reply() != "1")
        }
    }
}
