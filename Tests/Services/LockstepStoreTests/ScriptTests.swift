import Testing

@Suite("Scripts of the store", .timeLimit(.minutes(3)))
struct ScriptTests {
    @Test(
        "A script without end is stopped on every replica, and has changed nothing", .serialized,
        arguments: [
            "while true do end",
            "while true do pcall(function() while true do end end) end",
            "xpcall(function() while true do end end, function() while true do end end)",
            "local text = string.rep('[1],', 2^18) while true do cjson.decode('[' .. text .. '1]') end",
            "redis.call('setbit', 'a', 2^26, 1) while true do redis.pcall('incr', 'a') end",
            "redis.call('set', 'a', string.rep('x', 2^20)) while true do redis.call('copy', 'a', 'b', 'replace') end",
            "local list = {} while true do list[#list + 1] = string.rep('x', 4096 + #list) end",
            "local text = string.rep('x', 2^20) while true do text:find('y') end",
            "local text = string.rep('x', 2^20) while true do redis.call('set', 'a', text) end",
        ])
    func limits(loop: String) async throws {
        try await withStore(nodes: 2) { store in
            let reply = try await store.clients[0].eval("redis.call('set', 'a', 'changed') \(loop)")
            #expect(reply.hasPrefix("-ERR The script was stopped at its limit"))
            #expect(try await store.clients[1]("EXISTS a") == "0")
            #expect(try await store.replicasAgree())
            #expect(try await store.clients[0].eval("return 1") == "1")
        }
    }

    @Test("A script reaches no file, no clock and no earlier script")
    func isolation() async throws {
        try await withStore(nodes: 1) { store throws in
            let client = store.clients[0]
            for name in [
                "io", "os", "require", "dofile", "loadfile", "load", "loadstring", "debug", "package", "getfenv",
                "collectgarbage",
            ] {
                #expect(try await client.eval("return \(name)").contains("nonexistent global variable '\(name)'"))
            }
            #expect(try await client.eval("\u{1B}text").contains("must be source text"))
            for change in [
                "x = 1", "string.extra = 1", "math.extra = 1", "table.extra = 1", "getmetatable('').extra = 1",
            ] {
                #expect(try await client.eval(change).contains("readonly table"))
            }
            let script = "local before = {cjson.encode(1/3)} cjson.encode_number_precision(2) return before"
            for _ in 0..<2 { #expect(try await client.eval(script) == "[0.33333333333333]") }
        }
    }

    @Test("The order of tables as keys, addresses and random numbers are the same on every replica")
    func determinism() async throws {
        try await withStore { store in
            let script = """
                local keys = {}
                for index = 1, 200 do keys[index % 2 == 0 and {} or function() return index end] = index end
                for key, index in pairs(keys) do redis.call('rpush', 'order', index, tostring(key), math.random()) end
                redis.call('sadd', 'set', 'a', 'b', 'c', 'd', 'e')
                return redis.call('set', 'popped', redis.call('spop', 'set') .. redis.call('time')[2])
                """
            // One replica has another history in its interpreter.
            _ = try await store.clients[1].replies(to: [
                ["SCRIPT", "LOAD", "return {}"], ["EVAL_RO", "return {}", "0"],
            ])
            #expect(try await store.clients[0].eval(script) == "OK")
            #expect(try await store.replicasAgree())
        }
    }

    @Test(
        "A script is atomic over declared keys of several shards, and is taken back at an undeclared key of another shard"
    )
    func shards() async throws {
        try await withStore(shards: 4) { store in
            let client = store.clients[0]
            #expect(
                try await client.eval("return redis.call('mset', KEYS[1], 1, KEYS[2], 2)", keys: ["a", "b"]) == "OK")
            #expect(try await client.eval("return redis.call('incr', '{a}.tagged')", keys: ["a"]) == "1")
            #expect(
                try await client.eval("redis.call('incr', 'a') redis.pcall('incr', 'b')", keys: ["a"]).contains(
                    "'b' is in another shard"))
            try await client("RPUSH {a}.list b")
            #expect(
                try await client.eval("redis.call('incr', 'a') redis.pcall('sort', '{a}.list', 'by', '*')", keys: ["a"])
                    .hasPrefix("-ERR"))
            #expect(try await client("MGET a b") == "[1, 2]")
        }
    }

    @Test(
        "Scripts get the results that they get in Valkey",
        arguments: [
            ("return redis.sha1hex('abc')", "a9993e364706816aba3e25717850c26c9cd0d89d"),
            ("return {cmsgpack.pack({1, -200, 0.5}):byte(1, -1)}", "[147, 1, 209, 255, 56, 202, 63, 0, 0, 0]"),
            (
                "return cjson.encode({cmsgpack.unpack(cmsgpack.pack({a = {0.1, 2^40}}, 'b'))})",
                #"[{"a":[0.1,1099511627776]},"b"]"#
            ),
            ("return {('a=1, bc=22'):gsub('(%a+)=(%d+)', '%2:%1')}", "[1:a, 22:bc, 2]"),
            ("return {('f(a(b)) x'):match('(%b())%s*()')}", "[(a(b)), 9]"),
            (
                "return {struct.pack('>hI3<d', -2, 258, 0.5):byte(1, -1)}",
                "[255, 254, 0, 1, 2, 0, 0, 0, 0, 0, 0, 224, 63]"
            ),
            ("return {struct.unpack('dLc0s', struct.pack('dLc0s', 0, 3, 'abc', 'de'))}", "[0, abc, de, 23]"),
            (
                "return {struct.size('!4bi'), tostring((struct.unpack('f', struct.pack('f', 0.1))))}",
                "[8, 0.10000000149012]"
            ),
            ("return {xpcall(function() error('a', 0) end, function(text) return text .. 'b' end)}", "[nil, ab]"),
            ("return tostring(setmetatable({}, {__tostring = function() return 'own' end}))", "own"),
            ("return {1.9, true, false, nil, 2}", "[1, 1, nil]"),
            ("redis.call('set', 'n', 2^53) return redis.call('get', 'n')", "9007199254740992"),
            ("return redis.pcall('incr')", "-ERR Wrong number of args calling command from script"),
        ])
    func results(script: String, expected: String) async throws {
        try await withStore(nodes: 1) { store in
            let reply = try await store.clients[0].eval(script)
            #expect(reply == expected)
        }
    }
}
