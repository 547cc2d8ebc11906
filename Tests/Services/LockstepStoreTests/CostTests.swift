import Glibc
import Lockstep
import LockstepShards
import LockstepTesting
import Synchronization
import Testing

@testable import LockstepStore

extension TestStore {
    /// Returns the number of updates that the first node's replicas have run, once no slot is held and no message is on its way.
    func updateCount() async throws -> UInt64 {
        let shards = namespaces[0].shards.shards
        var former: UInt64?
        while true {
            var count: UInt64 = 0
            var isQuiet = true
            for index in try await 0..<shards.groupCount {
                let status = try await shards.shard(index).group.status()
                count += status.updates
                if status.outbox > 0 { isQuiet = false }
            }
            if exchange(&former, with: count) == count, isQuiet { return count }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    fileprivate func updates(of work: () async throws -> Void) async throws -> UInt64 {
        let before = try await updateCount()
        try await work()
        return try await updateCount() - before
    }

    /// Gives the keys "b", "c", "d" and "a", which are in the four quarters of the slots, their names as values.
    fileprivate func fill() async throws {
        for key in "abcd" { try await clients[0]("SET \(key) \(key)") }
    }
}

private final class Flag: Sendable { let value = Atomic(false) }

@Suite("The costs of the store's commands", .timeLimit(.minutes(2)))
struct CostTests {
    @Test(
        "A read of quiet keys makes no call, also in several shards",
        arguments: [GroupOptions.Execution.inline, .dedicatedThread])
    func localRead(execution: GroupOptions.Execution) async throws {
        try await withTestCluster(of: 2, durable: true) { cluster in
            var options = GroupOptions(durability: .everyMember)
            options.execution = execution
            try await TestStore.run(on: cluster.names.map { try cluster[$0] }, shards: 4, options: options) { store in
                try await store.fill()
                let runner = CommandRunner(store.namespaces[1])
                let reader = try LocalReader()
                for index in 0..<4 { reader.add(try await runner.shard(index), at: index) }
                reader.owners = (0..<KeyPosition.slotCount).map { Int16($0 * 4 / KeyPosition.slotCount) }
                var table = Interpreter.table
                let commands: [[ByteString]] = [["GET", "a"], ["EXISTS", "a", "b", "c", "none"]]
                let reads = try commands.map { (command: try table.command(of: $0), words: $0) }
                var reply = Reply()
                // The reader gives up while a poller is busy.
                while reader.answer(reads, in: 0, to: &reply) < 2 {
                    reply = Reply()
                    try await Task.sleep(for: .milliseconds(5))
                }
                #expect(reply.bytes == Array("$1\r\na\r\n:3\r\n".utf8))
                reader.owners.reverse()
                #expect(reader.answer(reads, in: 0, to: &reply) == 0)
            }
        }
    }

    @Test("The port answers reads while the other node can take no message")
    func noMessage() async throws {
        try await withStore(nodes: 2, shards: 4) { store in
            try await store.fill()
            _ = try await store.updateCount()
            let (begun, beginning) = AsyncStream<Void>.makeStream()
            let isOver = Flag()
            defer { isOver.value.store(true, ordering: .relaxed) }
            Task(executorPreference: store.nodes[1].executor) {
                beginning.finish()
                while !isOver.value.load(ordering: .relaxed) { usleep(1000) }
            }
            for await _ in begun {}
            #expect(try await store.clients[0]("GET a") == "a")
            #expect(try await store.clients[0]("MGET a b c") == "[a, b, c]")
            #expect(store.nodes[0].membership.view.members.count == 2)
        }
    }

    @Test("A pipeline that reads between its writes shares its updates, and each read sees the earlier writes")
    func mixedPipeline() async throws {
        try await withStore(nodes: 1, shards: 2) { store in
            try await store.fill()
            let commands = (0..<24).flatMap { number in
                let key = "{\(["a", "b"][number % 2])}n"
                return [["INCR", key], ["GET", key]]
            }
            var replies: [String] = []
            let updates = try await store.updates { replies = try await store.clients[0].replies(to: commands) }
            #expect(replies == (0..<48).map { "\($0 / 4 + 1)" })
            #expect(updates <= 12)
        }
    }

    @Test("The writes around a read with a long reply still share their updates", arguments: [0, 40])
    func longRead(laterWrites: Int) async throws {
        try await withStore(nodes: 1, shards: 2) { store in
            try await store.fill()
            try await store.clients[0]("SETRANGE c 40000 x")
            let writes = (0..<40).map { ["DEL", ["a", "b"][$0 % 2]] }
            let updates = try await store.updates {
                _ = try await store.clients[0].replies(to: writes + [["GET", "c"]] + writes.prefix(laterWrites))
            }
            #expect(updates <= (laterWrites == 0 ? 12 : 30))
        }
    }

    @Test("The kept hash of a long value is the hash of its bytes", arguments: [4096, 4097, 5000])
    func keptHash(count: Int) {
        let bytes = (0..<count).map { UInt8($0 % 251) }
        let value = ByteString(bytes)
        let expected = StateHasher.digest { try $0.write(bytes) }
        let digests = (0..<2).map { _ in StateHasher.digest { try $0.write(value) } }
        #expect(digests == [expected, expected])
        #expect(value.bytes == bytes)
    }

    @Test("A read of several shards makes no update, even on a node without a lease", arguments: [false, true])
    func reads(isOrdered: Bool) async throws {
        try await withCluster(of: 1, configure: { if isOrdered { $0.reads = .ordered } }) { nodes in
            try await TestStore.run(on: nodes, shards: 4) { store in
                let client = store.clients[0]
                try await store.fill()
                try await client("SADD {a}s 1 2", "SADD {b}s 2 3")
                let updates = try await store.updates { () throws in
                    #expect(try await client("MGET a b none c") == "[a, b, nil, c]")
                    #expect(try await client("SINTER {a}s {b}s") == "[2]")
                    #expect(try await client("MULTI", "GET a", "EXISTS b c", "EXEC") == "[a, 2]")
                    #expect(try await client("WATCH a b") == "OK")
                }
                #expect(updates == 0)
            }
        }
    }

    @Test("A pipeline with transactions, SELECT and PUBLISH shares its updates", arguments: [1, 4])
    func pipeline(shards: Int) async throws {
        try await withStore(nodes: 1, shards: shards) { store in
            try await store.fill()
            let subscriber = try RedisClient(store.servers[0])
            try await subscriber("SUBSCRIBE news")
            // SwiftNIO reads little at once until a client has sent much.
            _ = try await store.clients[0].replies(to: [["ECHO", String(repeating: "x", count: 1 << 18)]])
            let commands = (0..<80).flatMap { number in
                let key = "{\(["a", "b"][number % 2])}n"
                return [
                    ["MULTI"], ["INCR", key], ["EXEC"], ["PUBLISH", "news", "\(number)"],
                    ["SELECT", "\((number + 1) / 40)"],
                ]
            }
            var replies: [String] = []
            let updates = try await store.updates { replies = try await store.clients[0].replies(to: commands) }
            let expected = (0..<80).flatMap { ["OK", "QUEUED", "[\($0 % 40 / 2 + 1)]", "1", "OK"] }
            #expect(replies == expected)
            #expect(updates <= 30)
            #expect(try await store.clients[0]("DBSIZE") == "0")
            for number in 0..<80 { #expect(try await subscriber.reply() == "[message, news, \(number)]") }
        }
    }

    @Test("A pipeline of many shards that meets a limit runs its other commands, and is tried as a whole only once")
    func refusedPipeline() async throws {
        try await withStore(nodes: 1, shards: 2) { store in
            try await store.fill()
            let counts = (0..<60).map { ["INCR", "{\(["a", "b"][$0 % 2])}n"] }
            var replies: [String] = []
            let updates = try await store.updates {
                replies = try await store.clients[0].replies(to: counts + [["SETRANGE", "a", "200000000", "x"]])
            }
            #expect(replies[59] == "30" && replies[60].contains("exceeds maximum"))
            #expect(updates <= 80)
        }
    }
}
