@_spi(Services) import Lockstep
import LockstepRedis
import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepStore

@Suite("The store's server for Redis clients", .timeLimit(.minutes(2)))
struct ServerTests {
    @Test("CLIENT REPLY OFF lasts although its own reply was to be skipped")
    func skippedOff() async throws {
        try await withStore(nodes: 1) { store in
            await store.clients[0].send("CLIENT REPLY SKIP", "CLIENT REPLY OFF", "GET a", "CLIENT REPLY ON")
            let reply = try await store.clients[0].reply()
            #expect(reply == "OK")
        }
    }

    @Test("Blocked clients of any node get the elements in the order in which they began to wait", arguments: [1, 4])
    func blocking(shards: Int) async throws {
        try await withStore(shards: shards, placement: .replicas(1)) { store in
            let waiting = try (0..<3).map { _ in try RedisClient(store.servers[1]) }
            for (count, client) in zip(1..., waiting) {
                await client.send("BLPOP other jobs 0")
                try await store.clients[1].wait(for: "blocked_clients:\(count)", in: "INFO clients")
            }
            await waiting[0].disconnect()
            try await store.clients[1].wait(for: "blocked_clients:2", in: "INFO clients")
            try await store.clients[0]("RPUSH jobs a")
            #expect(try await waiting[1].reply() == "[jobs, a]")
            #expect(
                try await store.clients[2].eval("return redis.call('rpush', KEYS[1], 'b', 'c')", keys: ["jobs"]) == "2")
            #expect(try await waiting[2].reply() == "[jobs, b]")
            #expect(try await waiting[2]("BLPOP jobs 0", "BLPOP jobs 0.01") == "nil")
        }
    }

    @Test("A command that blocks for a millisecond always returns, also while its node is busy")
    func shortestBlock() async throws {
        try await withStore { store in
            let blocking = try RedisClient(store.servers[0])
            for _ in 0..<300 {
                await blocking.send("BRPOP jobs 0.001")
                try await store.clients[0]("INFO")
                #expect(try await blocking.reply() == "nil")
            }
        }
    }

    @Test("A blocked XREAD with $ gets the first entry after it began")
    func blockingRead() async throws {
        try await withStore { store in
            let reader = try RedisClient(store.servers[0])
            await reader.send("XADD s 1-1 a 1", "XREAD BLOCK 0 COUNT 1 STREAMS s $")
            try await store.clients[0].wait(for: "blocked_clients:1", in: "INFO clients")
            try await store.clients[1]("XADD s 2-1 b 2", "XADD s 3-1 c 3")
            #expect(try await [reader.reply(), reader.reply()] == ["1-1", "[[s, [[2-1, [b, 2]]]]]"])
        }
    }

    @Test("A transaction fails if a watched key was changed, or was created and removed again", arguments: [1, 4])
    func watching(shards: Int) async throws {
        try await withStore(shards: shards) { store in
            let client = store.clients[0]
            let other = store.clients[1]
            for (change, result) in [
                ("GET a", "[OK, OK]"), ("SET a 1", "nil"), ("DEL a", "nil"), ("FLUSHALL", "[OK, OK]"),
            ] {
                try await client("WATCH a")
                try await other(change)
                #expect(try await client("MULTI", "SET b 1", "SET c 1", "EXEC") == result)
            }
            try await client("WATCH a")
            try await other("SET a 1", "DEL a")
            #expect(try await client("MULTI", "SET b 2", "EXEC") == "nil")
            #expect(
                try await client("MULTI", "SELECT 1", "INCR b", "PUBLISH c m", "LPOP b", "EXEC").hasPrefix(
                    "[OK, 1, 0, -WRONGTYPE"))
            #expect(try await client("MULTI", "INCR b", "NONSENSE", "EXEC").hasPrefix("-EXECABORT"))
            #expect(try await client("GET b") == "1")
        }
    }

    @Test("Subscribers hear the publishers of all nodes, also on a shard channel whose slot has moved")
    func publishing() async throws {
        try await withStore(shards: 2) { store in
            let subscriber = try RedisClient(store.servers[0])
            #expect(
                try await subscriber("SUBSCRIBE news", "PSUBSCRIBE n*", "SSUBSCRIBE news") == "[ssubscribe, news, 1]")
            #expect(try await store.clients[1]("PUBLISH news a") == "2")
            #expect(
                try await [subscriber.reply(), subscriber.reply()] == ["[message, news, a]", "[pmessage, n*, news, a]"])
            try await store.namespaces[0].resize(toShards: 5)
            #expect(try await store.clients[2]("SPUBLISH news b") == "1")
            #expect(try await subscriber.reply() == "[smessage, news, b]")
            _ = try await store.clients[2].eval("redis.call('publish', 'n', 'c')")
            #expect(try await subscriber.reply() == "[pmessage, n*, n, c]")
            await subscriber.disconnect()
            try await store.clients[1].wait(for: "[news, 0]", in: "PUBSUB NUMSUB news")
        }
    }

    @Test("PUBLISH tells a script the number of receivers, and the script runs once", arguments: [1, 4], [0, 40])
    func publishingInScripts(shards: Int, otherChannels: Int) async throws {
        try await withStore(shards: shards) { store in
            let subscriber = try RedisClient(store.servers[0])
            try await subscriber("SUBSCRIBE news", "PSUBSCRIBE n*", "SSUBSCRIBE news")
            for index in 0..<otherChannels { try await subscriber("SUBSCRIBE other\(index)") }
            let client = store.clients[1]
            let source = """
                local count = redis.call('incr', KEYS[1])
                return {count, redis.call('publish', ARGV[1], count), redis.call('spublish', 'news', count),
                    redis.call('publish', 'none' .. count, ''), redis.pcall('publish', 'silent' .. count, '')}
                """
            let script = { ["EVAL", source, "1", "count", $0] }
            #expect(
                try await client.replies(to: [script("news"), script("sport"), ["INCR", "count"], script("notes")])
                    == ["[1, 2, 1, 1, 0]", "[2, 0, 1, 1, 0]", "3", "[4, 1, 1, 1, 0]"])
            for beginning in [[["MULTI"]], [["WATCH", "count"], ["MULTI"]]] {
                try await client("SET count 10", "DEL before")
                let replies = try await store.clients[2].replies(
                    to: beginning + [["INCR", "before"], script("news"), ["EXEC"]])
                #expect(replies.last == "[1, [11, 2, 1, 1, 0]]")
            }
            var messages: [String] = []
            for _ in 0..<4 { messages.append(try await subscriber.reply()) }
            #expect(
                messages == [
                    "[message, news, 1]", "[pmessage, n*, news, 1]", "[smessage, news, 1]", "[pmessage, n*, none1, ]",
                ])
        }
    }

    @Test("A pipeline of scripts that compute their channels is undone only once, and never gets all subscriptions")
    func publishingOnComputedChannels() async throws {
        try await withStore(nodes: 1) { store in
            let subscriber = try RedisClient(store.servers[0])
            try await subscriber("SUBSCRIBE room7:3")
            for index in 0..<40 { try await subscriber("PSUBSCRIBE other\(index):*") }
            let source = """
                local count = 0
                for member = 1, 20 do count = count + redis.call('publish', KEYS[1] .. ':' .. member, 'hello') end
                return count
                """
            let before = try await store.updateCount()
            let replies = try await store.clients[0].replies(to: (0..<10).map { ["EVAL", source, "1", "room\($0)"] })
            #expect(replies == (0..<10).map { $0 == 7 ? "1" : "0" })
            // The two attempts, and the end of the delivery to the subscribers.
            #expect(try await store.updateCount() - before == 3)

            let random = "return redis.call('publish', 'other1:' .. math.random(), 'hello')"
            #expect(try await store.clients[0].eval(random) == "1")
        }
    }

    @Test("A script that publishes on a channel among its arguments takes one update from its second call on")
    func publishingInOneUpdate() async throws {
        try await withStore(nodes: 1) { store in
            let subscriber = try RedisClient(store.servers[0])
            for index in 0..<40 { try await subscriber("SUBSCRIBE lock\(index)") }
            let unlock = { ["EVAL", "return redis.call('publish', KEYS[1], 'free')", "1", "lock\($0 as Int)"] }
            #expect(try await store.clients[0].replies(to: [unlock(0)]) == ["1"])
            let before = try await store.updateCount()
            for index in 1...20 { #expect(try await store.clients[0].replies(to: [unlock(index)]) == ["1"]) }
            // The end of each delivery to the subscribers is an update too.
            #expect(try await store.updateCount() - before == 2 * 20)
        }
    }

    @Test(
        "The messages of scripts and transactions arrive in the order of their writes, and before the client's later messages"
    )
    func publishingInOrder() async throws {
        try await withStore { store in
            let subscriber = try RedisClient(store.servers[0])
            try await subscriber("SUBSCRIBE news")
            let script = ["EVAL", "redis.call('publish', 'news', redis.call('incr', 'count'))", "0"]
            try await withThrowingDiscardingTaskGroup { tasks in
                for client in store.clients {
                    tasks.addTask { for _ in 0..<100 { _ = try await client.replies(to: [script]) } }
                }
            }
            for count in 1...300 { try #require(try await subscriber.reply() == "[message, news, \(count)]") }
            let replies = try await store.clients[1].replies(to: [
                ["MULTI"], ["PUBLISH", "news", "a"], ["PUBLISH", "other", "x"], ["EXEC"], ["PUBLISH", "news", "b"],
            ])
            #expect(replies.suffix(2) == ["[1, 0]", "1"])
            #expect(
                try await [subscriber.reply(), subscriber.reply()] == ["[message, news, a]", "[message, news, b]"])
        }
    }

    @Test(
        "A resize does not turn the store into a cluster, and a script that a transaction loads is known in all later shards"
    )
    func clusterMode() async throws {
        try await withStore { store in
            let client = store.clients[0]
            try await store.namespaces[0].resize(toShards: 4)
            for command in ["CLUSTER SLOTS", "READONLY"] {
                #expect(try await client(command) == "-ERR This instance has cluster support disabled")
            }
            #expect(try await client("CONFIG SET cluster-enabled yes", "READONLY") == "OK")
            for name in ["a", "b", "c", "d"] {
                let reply = try await client("MULTI", "SCRIPT LOAD return'\(name)'", "GET \(name)", "EXEC")
                for key in ["a", "b", "c", "d"] {
                    #expect(try await client("EVALSHA \(reply.dropFirst().prefix(40)) 1 \(key)") == name)
                }
            }
        }
    }

    @Test("A short command cannot ask for work or memory without end")
    func largeWork() async throws {
        try await withStore(nodes: 1) { store in
            let client = store.clients[0]
            let many = String(repeating: " large", count: 200)
            try await client("SETRANGE large 100000000 x", "RPUSH list large large large")
            #expect(try await client("MGET" + many).hasPrefix("-ERR The reply would exceed"))
            #expect(try await client("BITOP OR result" + many).contains("Split the work"))
            #expect(try await client("SORT list BY nosort GET *").hasPrefix("-ERR SORT can use"))
        }
    }

    @Test("A transaction or a script that meets a limit or a rule of shards changes nothing and publishes nothing")
    func wholeOrNothing() async throws {
        try await withStore(nodes: 2, shards: 4) { store in
            let client = store.clients[0]
            let subscriber = store.clients[1]
            try await subscriber("SUBSCRIBE news")
            try await client("MSET a 1 b 1", "RPUSH {a}list c", "SETRANGE {a}large 10000000 x")
            let commands = [
                "FLUSHALL", "DBSIZE", "SCAN 0", "SORT {a}list BY *", "SETRANGE a 200000000 x", "SETBIT a 2000000000 1",
                "BITOP OR a" + String(repeating: " {a}large", count: 2000),
                "MGET" + String(repeating: " {a}large", count: 22),
            ]
            for command in commands + ["SCRIPT FLUSH", "EVAL redis.call('get','c') 0"] {
                let reply = try await client("MULTI", "INCR a", "PUBLISH news early", command, "INCR b", "EXEC")
                #expect(reply.hasPrefix("-EXECABORT"), "\(command.prefix(30))")
            }
            let script = "redis.call('incr','a')redis.call('publish','news','early')redis.pcall(unpack(ARGV))"
            for command in commands {
                #expect(try await client("EVAL \(script) 2 a b \(command)").hasPrefix("-ERR"), "\(command.prefix(30))")
            }
            #expect(try await client("PUBLISH news last", "MGET a b") == "[1, 1]")
            #expect(try await subscriber.reply() == "[message, news, last]")
            #expect(try await store.replicasAgree(shards: 4))
        }
    }

    @Test("The lag of a consumer group is exact or unknown after some entries were deleted")
    func lag() async throws {
        try await withStore(nodes: 1) { store in
            let client = store.clients[0]
            for (removal, lag) in [
                ("XDEL s 1", "3"), ("XDEL s 1 2", "nil"), ("XDEL s 1 2 3", "nil"), ("XDEL s 3", "nil"),
            ] {
                for id in 1...4 { try await client("XADD s \(id) a b") }
                try await client("XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS s >", removal)
                #expect(try await client("XINFO GROUPS s").hasSuffix("lag, \(lag)]]"), "\(removal)")
                try await client("DEL s")
            }
        }
    }

    @Test("A scan finds every key although it changes nodes and the keys move, and scripts are known in new shards")
    func resizing() async throws {
        try await withStore { store in
            let names = (0..<1000).map { "key\($0)" }
            let hash = try await store.clients[0].replies(to: [
                ["MSET"] + names.flatMap { [$0, "1"] }, ["SCRIPT", "LOAD", "return KEYS[1]"],
            ])[1]
            var cursor = "0"
            var found = Set<String>()
            var step = 0
            repeat {
                let words = try await store.clients[step % 3]("SCAN \(cursor) COUNT 100").split { "[], ".contains($0) }
                    .map(String.init)
                cursor = words[0]
                step = step + 1
                found.formUnion(words.dropFirst())
                if step == 3 { try await store.namespaces[0].resize(toShards: 4) }
            } while cursor != "0"
            #expect(found == Set(names))
            #expect(try await store.clients[1]("DBSIZE") == "1000")
            #expect(try await store.clients[1]("KEYS key99?").split(separator: ",").count == 10)
            for name in names.prefix(12) { #expect(try await store.clients[2]("EVALSHA \(hash) 1 \(name)") == name) }
            #expect(try await store.clients[1]("CONFIG SET cluster-enabled yes") == "OK")
            #expect(try await store.clients[1]("CLUSTER SLOTS").split(separator: "127.0.0.1").count == 5)
            #expect(try await store.clients[2]("FLUSHALL", "DBSIZE") == "0")
        }
    }

    @Test("A cluster client loads and deletes a library through every node, and finds slots at each of them")
    func clusterClient() async throws {
        try await withStore { store in
            func load(returning value: Int, through node: Int) async throws -> String {
                let source = "#!lua name=one\nredis.register_function('f', function() return \(value) end)"
                return try await store.clients[node].replies(to: [["FUNCTION", "LOAD", source]])[0]
            }
            #expect(try await load(returning: 1, through: 0) == "one")
            #expect(try await load(returning: 1, through: 1).contains("already exists"))
            #expect(try await store.clients[0]("CONFIG SET cluster-enabled yes") == "OK")
            try await store.namespaces[0].resize(toShards: 3)
            for (node, client) in store.clients.enumerated() {
                while try await !client("INFO cluster").contains("cluster_enabled:1") { try Task.checkCancellation() }
                #expect(try await load(returning: 1, through: node) == "one")
                #expect(try await load(returning: 2, through: node).contains("already exists"))
                #expect(try await client("CLUSTER INFO").contains("cluster_size:3"))
            }
            for client in store.clients { #expect(try await client("FUNCTION DELETE one") == "OK") }
            #expect(try await store.clients[0]("FUNCTION LIST") == "[]")
        }
    }

    @Test("The pending entries of a consumer group are the same on all replicas, and after a move")
    func consumerGroups() async throws {
        try await withStore { store in
            try await store.clients[0](
                "XADD s 1-1 a 1", "XADD s 2-1 a 2", "XGROUP CREATE s g 0", "XREADGROUP GROUP g ann STREAMS s >",
                "XREADGROUP GROUP g ann STREAMS s 0", "XCLAIM s g bob 0 2-1", "XTRIM s MAXLEN 1")
            let before = try await store.clients[0]("XINFO STREAM s FULL")
            #expect(before.contains("[1-1, ann,") && before.contains(", 3]]"))
            #expect(try await store.replicasAgree())
            try await store.namespaces[0].resize(toShards: 8)
            for client in store.clients { #expect(try await client("XINFO STREAM s FULL") == before) }
        }
    }

    @Test("A field that has expired stays away on every node, although a client renews it")
    func fieldExpiry() async throws {
        try await withStore { store in
            try await store.clients[0]("HSET h a 1 b 2", "HPEXPIRE h 30 FIELDS 1 a")
            try await store.clients[1].wait(for: "nil", in: "HGET h a")
            #expect(try await store.clients[2]("HEXPIRE h 100 FIELDS 1 a") == "[-2]")
            for client in store.clients { #expect(try await client("HGETALL h") == "[b, 2]") }
            #expect(try await store.replicasAgree())
        }
    }

    @Test("A node whose disk has failed closes a connection, so that its client tries another node")
    func failedDisk() async throws {
        try await withStore { store throws in
            store.nodes[0].membership.giveUp(LockstepError(.storageFailed, "The disk is full."))
            await #expect(throws: RedisClient.Closed.self) {
                var reply = "OK"
                while reply == "OK" || reply.hasPrefix("-UNKNOWN") { reply = try await store.clients[0]("SET a 1") }
            }
            #expect(try await store.clients[1]("SET a 2") == "OK")
        }
    }

    @Test("The maintenance of a store ends when its node has left because of a failed disk")
    func maintenanceEnds() async throws {
        try await withStore { store in
            let node = store.nodes[0]
            let namespace = store.namespaces[0]
            let group = try await namespace.shards.shards.shard(0).group
            #expect(!group.hasLeft)
            node.membership.giveUp(LockstepError(.storageFailed, "The disk is full."))
            let ended: Void? = try await within(.seconds(30)) { await Maintenance(namespace, on: node).run() }
            #expect(ended != nil && group.hasLeft)
        }
    }

    @Test("Keys that expire leave the state although no client reads them")
    func sweeping() async throws {
        try await withStore(shards: 2) { store in
            _ = try await store.clients[0].replies(
                to: (0..<100).map { ["SET", "k\($0)", "1", "PX", "20"] } + [["SET", "stays", "1"]])
            while try await store.clients[1]("DBSIZE") != "1" { try await Task.sleep(for: .milliseconds(20)) }
        }
    }

    @Test("A flush leaves no deadline behind, and keeps those of other databases", arguments: [1, 30])
    func flushing(count: Int) async throws {
        try await withStore { store in
            let keys = { (count: Int) in (0..<count).map { ["SET", "k\($0)", "1", "EX", "1000"] } }
            _ = try await store.clients[0].replies(to: keys(10) + [["SELECT", "1"]] + keys(count) + [["FLUSHDB"]])
            #expect(
                try await store.namespaces[0].shards.shards.shard(0).dueKeys(from: 0, Reading(at: .present)).total == 10
            )
        }
    }

    @Test("At the memory limit writes are refused, and reads and deletions work", arguments: [1, 4])
    func memoryLimit(shards: Int) async throws {
        try await withCluster(of: 2, configure: { if $0.name == "b" { $0.memoryLimitBytes = 1 << 20 } }) { nodes in
            try await TestStore.run(on: nodes, shards: shards) { store in
                let full = store.clients[1]
                try await store.clients[0]("SET a 1", "RPUSH list x y")
                for key in ["a", "c", "s"] { try await full.wait(for: "-OOM", in: "SET \(key) 1 XX") }
                #expect(
                    try await full.replies(to: [["INCR", "a"], ["GET", "a"], ["LPOP", "list"]]).map { $0.prefix(4) }
                        == ["-OOM", "1", "x"])
                #expect(try await full("MULTI", "DEL a", "SET c 1", "EXEC").hasPrefix("-EXECABORT"))
                #expect(try await full.eval("return redis.call('set', 'c', 1)").hasPrefix("-OOM"))
                #expect(
                    try await full("MULTI", "DEL a", "EVAL redis.call('set','a',2) 1 a", "EXEC").hasPrefix("-EXECABORT")
                )
                #expect(try await full("XGROUP CREATE s g $ MKSTREAM").hasPrefix("-OOM"))
                #expect(try await full("MGET a c d") == "[1, nil, nil]")
                #expect(try await full("DEL a c d") == "1")
                #expect(try await full("FLUSHALL") == "OK")
                #expect(try await store.replicasAgree())
            }
        }
    }

    @Test("A server beyond loopback needs a password, and runs no command without it")
    func passwords() async throws {
        var configuration = PortConfiguration(listen: "0.0.0.0:0")
        #expect(throws: LockstepError.self) { try configuration.check() }
        configuration.listen = "127.0.0.1:0"
        configuration.password = "secret"
        try await withCluster(of: 1) { nodes in
            try await TestStore.run(on: nodes, configuration: configuration) { store throws in
                let client = store.clients[0]
                for command in ["SET a 1", "HELLO 3", "SUBSCRIBE a", "INFO"] {
                    #expect(try await client(command).hasPrefix("-NOAUTH"))
                }
                for guess in ["secre", "secretsecret", "admin secret"] {
                    #expect(try await client("AUTH \(guess)").hasPrefix("-WRONGPASS"))
                }
                #expect(try await client("HELLO 3 AUTH default secret", "SET a 1") == "OK")
                #expect(try await client("RESET", "GET a").hasPrefix("-NOAUTH"))
            }
        }
    }

    @Test("Clients that send nonsense or read nothing lose their connections, and the other clients go on")
    func badClients() async throws {
        var configuration = PortConfiguration(listen: "127.0.0.1:0")
        configuration.bufferBytesMax = 8 << 20
        try await withCluster(of: 1) { nodes in
            try await TestStore.run(on: nodes, configuration: configuration) { store in
                let good = store.clients[0]
                let confused = try RedisClient(store.servers[0])
                let deaf = try RedisClient(store.servers[0])
                await confused.send(bytes: Array("PING\r\n*1\r\n+a\r\n".utf8))
                #expect(
                    try await [confused.reply(), confused.reply()] == [
                        "PONG", "-ERR Protocol error: expected '$', got '+'",
                    ])
                await #expect(throws: RedisClient.Closed.self) { try await confused.reply() }
                try await deaf("SETRANGE large 1000000 x")
                await deaf.send(
                    bytes: Array(repeatElement(RedisClient.bytes(of: ["GET", "large"]), count: 1000).joined()))
                try await good.wait(for: "connected_clients:1\r\n", in: "INFO clients")
                #expect(try await good("STRLEN large") == "1000001")
            }
        }
    }

    @Test("The commands of a client that closes its socket right after sending still run")
    func fireAndForget() async throws {
        try await withStore { store in
            let client = try RedisClient(store.servers[0])
            await client.send("INCR a", "PING", "INCR a")
            await client.disconnect()
            try await store.clients[1].wait(for: "2", in: "GET a")
        }
    }
}

@Suite("The store when nodes fail", .timeLimit(.minutes(3)))
struct FailoverTests {
    private func withDurableStore(_ body: (TestCluster, TestStore) async throws -> Void) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            try await TestStore.run(
                on: cluster.names.map { try cluster[$0] }, options: GroupOptions(durability: .everyMember)
            ) {
                try await body(cluster, $0)
            }
        }
    }

    @Test(
        "A watch, a blocked pop and a subscription outlast the death of another node, and WAIT stays true on any connection"
    )
    func failover() async throws {
        try await withDurableStore { cluster, store in
            let watcher = store.clients[0]
            let popper = try RedisClient(store.servers[0])
            let subscriber = try RedisClient(store.servers[0])
            let draw = "return math.random(1e9)"
            let numbers = [try await store.clients[2].eval(draw), try await store.clients[2].eval(draw)]
            #expect(
                try await store.clients[1].replies(to: [["WAIT", "2", "0"], ["WAITAOF", "1", "2", "0"]]) == [
                    "2", "[1, 2]",
                ])
            try await watcher("WATCH a")
            try await subscriber("SUBSCRIBE news")
            await popper.send("BRPOP jobs 0")
            try await cluster.crash(["c"])
            #expect(try await store.clients[1]("INCR a", "LPUSH jobs x", "PUBLISH news hello", "WAIT 2 0") == "1")
            #expect(try await watcher("MULTI", "INCR a", "EXEC") == "nil")
            #expect(try await [popper.reply(), subscriber.reply()] == ["[jobs, x]", "[message, news, hello]"])
            #expect(try await !numbers.contains(watcher.eval(draw)) && numbers[0] != numbers[1])
        }
    }

    @Test("A node that leaves answers each transaction that has run", arguments: [1, 4])
    func plannedStop(shards: Int) async throws {
        try await withStore(shards: shards) { store in
            let blocked = store.clients[0]
            await blocked.send("BLPOP jobs 0")
            let writers = try (0..<16).map { number in
                let client = try RedisClient(store.servers[0])
                return Task { () -> Int in
                    var answered = 0
                    do {
                        while true {
                            let reply = try await client(
                                "MULTI", "INCR c\(number)", "INCR d\(number)", "PUBLISH done 1", "EXEC")
                            if reply.hasPrefix("[") { answered += 1 }
                        }
                    } catch is RedisClient.Closed {
                        return answered
                    }
                }
            }
            for number in writers.indices { try await store.clients[1].wait(for: "1", in: "EXISTS c\(number)") }
            await store.nodes[0].leave()
            await store.servers[0].close()
            for (number, writer) in writers.enumerated() {
                let answered = try await writer.value
                #expect(try await store.clients[1]("GET c\(number)") == "\(answered)")
            }
            await #expect(throws: RedisClient.Closed.self) { try await blocked.reply() }
        }
    }

    @Test("A write that is held is dropped when its client closes the connection, and runs once when its client waits")
    func heldWrites() async throws {
        try await withDurableStore { cluster, store in
            let impatient = try RedisClient(store.servers[0])
            let patient = try RedisClient(store.servers[0])
            try await cluster.partition(["a"])
            try await store.clients[1]("SET other 1")
            while try cluster["a"].timeSinceLeaseExpired < .seconds(1) { try await Task.sleep(for: .milliseconds(20)) }
            #expect(try await store.clients[0]("INFO").hasSuffix("# Keyspace\r\n"))
            await impatient.send("INCR dropped")
            await patient.send("INCR held")
            // A client that closes right after sending expects its command to run, so this client waits first.
            try await store.clients[0].wait(for: "connected_clients:3\r\n", in: "INFO clients")
            try await store.clients[0]("PING")
            try await Task.sleep(for: .milliseconds(300))
            await impatient.disconnect()
            try await store.clients[0].wait(for: "connected_clients:2\r\n", in: "INFO clients")
            try await cluster.heal()
            #expect(try await patient.reply() == "1")
            #expect(try await store.clients[0]("MGET dropped held") == "[nil, 1]")
        }
    }

    @Test(
        "A node that stays cut off answers its commands with errors, closes its port, and opens it before it is ready")
    func longOutage() async throws {
        try await withDurableStore { cluster, store in
            let node = try cluster["a"]
            let idle = try RedisClient(store.servers[0])
            let held = try RedisClient(store.servers[0])
            try await store.clients[0]("SET first 1")
            try await cluster.partition(["a"])
            await store.clients[0].send("INCR sent")
            while node.timeSinceLeaseExpired < .seconds(1) { try await Task.sleep(for: .milliseconds(20)) }
            #expect(try await held("INCR held").hasPrefix("-UNAVAILABLE"))
            #expect(try await store.clients[0].reply().hasPrefix("-UN"))
            #expect(throws: RedisClient.Closed.self) { try RedisClient(store.servers[0]) }
            for client in [idle, held] { await #expect(throws: RedisClient.Closed.self) { try await client("PING") } }
            #expect(await node.report().notReady != nil)
            #expect(try await store.clients[1]("INCR first") == "2")
            try await cluster.heal()
            while await node.report().notReady != nil { try await Task.sleep(for: .milliseconds(5)) }
            let later = try RedisClient(store.servers[0])
            #expect(try await later("MGET first held") == "[2, nil]")
        }
    }

    @Test("A shard without replicas gives no CLUSTERDOWN, and the other shards go on")
    func lostShard() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            try await TestStore.run(
                on: cluster.names.map { try cluster[$0] }, shards: 3, placement: .replicas(1),
                options: GroupOptions(durability: .everyMember)
            ) {
                store in
                let commands = (0..<30).map { ["SET", "key\($0)", "1"] }
                #expect(try await store.clients[0].replies(to: commands).allSatisfy { $0 == "OK" })
                try await cluster.crash(["c"])
                _ = try await store.clients[0]("PUBLISH after failover")
                let clients = try commands.map { _ in try RedisClient(store.servers[0]) }
                for (client, command) in zip(clients, commands) { await client.send(command.joined(separator: " ")) }
                var replies: [String] = []
                for client in clients { replies.append(try await client.reply()) }
                #expect(
                    replies.contains("OK") && replies.contains { $0.hasPrefix("-") }
                        && !replies.contains { $0.contains("CLUSTERDOWN") }, "\(Set(replies))")
            }
        }
    }

    @Test("A server that starts during a short outage of its shard refuses no command")
    func startDuringOutage() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            @Sendable func host(on node: Node) async throws -> Namespace {
                try await node.namespace(shardsMax: 1, placement: .replicas(1))
            }
            let hosting = try cluster.names.map { try cluster[$0] }.map { node in Task { try await host(on: node) } }
            var namespaces: [String: Namespace] = [:]
            for (name, task) in zip(cluster.names, hosting) { namespaces[name] = try await task.value }
            let shard = try await #require(namespaces["a"]).shards.shards.shard(0)
            let holder = try #require(shard.group.members.first).name
            try await cluster.crash([holder])

            let replies = try namespaces.filter { $0.key != holder }.map { name, namespace in
                let node = try cluster[name]
                return Task {
                    let server = try await RedisServer(serving: namespace, on: node, .init(listen: "127.0.0.1:0"))
                    defer { Task { await server.close() } }
                    return try await RedisClient(server)("GET a")
                }
            }
            // The outage outlasts the server's first attempt to read the slots, which takes five seconds.
            try await Task.sleep(for: .seconds(7))
            try await cluster.start([holder])
            _ = try await host(on: cluster[holder])
            for reply in replies { #expect(try await reply.value == "nil") }
        }
    }
}
