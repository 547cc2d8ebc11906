import Distributed
@_spi(Services) import LockstepShards
import LockstepTesting
import Testing

private func connect(to node: Node) async throws -> Client {
    var configuration = ClientConfiguration(cluster: node.configuration.cluster)
    configuration.key = node.configuration.key
    return try await Client.connect(configuration)
}

private func code(_ body: () async throws -> Void) async -> LockstepError.Code? {
    await #expect(throws: LockstepError.self) { try await body() }?.code
}

@Suite("Calls by key", .timeLimit(.minutes(2)))
struct KeyedCallTests {
    @Test("Members and clients call by key, for a list of keys, and for all shards")
    func calls() async throws {
        try await withCluster(of: 4) { nodes in
            let members = try await hostAccounts(on: nodes)
            let client = try await connect(to: nodes[0])
            let handles = members + [try await client.shards(Accounts.self, "accounts")]
            for handle in handles { try await handle.fill() }
            for (place, handle) in handles.enumerated() {
                #expect(try await handle.transfer(100, from: "account-1", to: names[2 + place]) == 400 - 100 * place)
                await #expect(throws: Overdrawn(missing: 500)) {
                    try await handle.transfer(1000, from: "account-0", to: "account-9")
                }
                #expect(try await handle.balance(of: names[2 + place]) == 600)
                #expect(try await handle.balance(of: "nobody") == nil)
                #expect(try await handle.sum(of: names) == 100_000)
                #expect(try await handle.sum(of: []) == 0)
                let totals = try await handle.all.total()
                #expect(totals.count == 4 && totals.allSatisfy { $0 > 0 } && totals.reduce(0, +) == 100_000)
            }
            #expect(try await handles[4].all.takeDeposits().reduce(0, +) == 1000)
            await client.close()
        }
    }

    @Test("Pipelined calls that share a key run in their order, also if they name other keys")
    func pipelineOrder() async throws {
        try await withCluster(of: 3) { nodes in
            let accounts = try await hostAccounts(on: nodes)[0]
            var calls = [try await accounts.pipeline.deposit(5, to: names[0])]
            for (payer, payee) in zip(names, names.dropFirst()) {
                calls.append(try await accounts.pipeline.transfer(5, from: payer, to: payee))
            }
            let last = try await accounts.pipeline.deposit(1, to: names[199])
            for call in calls.dropFirst() { #expect(try await call.value == 0) }
            #expect(try await last.value == 6)
        }
    }

    @Test("Timers and other groups call by key, and the source learns results and typed errors")
    func timersAndGroups() async throws {
        try await withCluster(of: 3) { nodes in
            let accounts = try await hostAccounts(on: nodes)[1]
            let payroll = try await hostEverywhere("payroll", on: nodes) { Payroll(actorSystem: $0) }[0]
            for name in names.prefix(10) { try await accounts.depositLater(10, to: name, from: "a") }
            while try await accounts.sum(of: Array(names.prefix(10))) < 100 { try await Task.yieldUnlessCancelled() }
            for name in names.prefix(10) { try await payroll.pay(4, from: name, to: "boss") }
            try await payroll.pay(7, from: "nobody", to: "boss")
            try await payroll.group.wait { $0.outcomes().count == 11 }
            #expect(try await payroll.outcomes().sorted() == [-7] + Array(repeating: 6, count: 10))
            #expect(try await accounts.balance(of: "boss") == 40)
        }
    }

    @Test("An access to a key that was not named does nothing and fails the call, also without shards")
    func unnamedKeys() async throws {
        try await withCluster(of: 1) { nodes in
            let accounts = try await hostAccounts(on: nodes)[0]
            let plain = try await nodes[0].host("plain") { Accounts(actorSystem: $0) }
            #expect(await code { try await accounts.tip("ann") } == .keyNotNamed)
            #expect(await code { _ = try await accounts.count(beside: "ann") } == .keyNotNamed)
            #expect(await code { try await plain.tip("ann") } == .keyNotNamed)
            #expect(try await accounts.all.total() == [0, 0, 0, 0])
            #expect(try await plain.total() == 0)
            try await plain.deposit(5, to: "ann")
            #expect(try await plain.transfer(2, from: "ann", to: "bob") == 3)
        }
    }

    @Test("The name of a group without shards is refused before any shard is hosted")
    func takenName() async throws {
        try await withCluster(of: 2) { nodes in
            _ = try await nodes[0].host("accounts") { Accounts(actorSystem: $0) }
            #expect(await code { _ = try await hostAccounts(on: [nodes[1]]) } == .schemaMismatch)
            #expect(try await nodes[1].status.groups.isEmpty)
        }
    }

    @Test("A key that cannot be encoded, a canary and a wrong number of shards are refused")
    func badInput() async throws {
        try await withCluster(of: 1) { nodes in
            var canary = GroupOptions()
            canary.usesCanary = true
            #expect(await code { _ = try await hostAccounts(on: nodes, options: canary) } == .invalidConfiguration)
            #expect(await code { _ = try await hostAccounts(on: nodes, shards: 0) } == .invalidConfiguration)
            let accounts = try await hostAccounts(on: nodes)[0]
            #expect(await code { try await accounts.touch(BrokenKey()) } == .encodingFailed)
            #expect(await code { try await accounts.shards.resize(to: 1025) } == .invalidConfiguration)
            #expect(await code { _ = try await accounts.shards.shard(4) } == .groupNotHosted)
        }
    }
}

@Suite("Resizing", .timeLimit(.minutes(2)))
struct ResizeTests {
    @Test(
        "Transfers and queries of all shards go on while the shards grow and shrink, and replicas are restored from snapshots"
    )
    func underLoad() async throws {
        try await withCluster(of: 3) { nodes in
            var options = GroupOptions()
            options.restoresOneIn = 50
            options.auditInterval = 16
            let handles = try await hostAccounts(on: nodes, options: options)
            try await handles[0].fill()
            let large = [UInt8](repeating: 7, count: 100_000)
            for number in 0..<5 { try await handles[0].annotate("{a}\(number)", with: large) }
            try await handles[1].transferring {
                for count in [6, 1, 3] {
                    try await handles[2].shards.resize(to: count)
                    #expect(try await handles[0].sum(of: names) == 20_000)
                    let shards = try await handles[0].shards.verifiedStatuses()
                    #expect(shards.map { $0.slots > 0 } == (0..<6).map { $0 < count })
                }
            }
            #expect(try await handles[0].sum(of: names) == 20_000)
            #expect(try await handles[2].all.total().reduce(0, +) == 20_000)
            for number in 0..<5 { #expect(try await handles[1].note(of: "{a}\(number)") == large) }
            #expect(await nodes[0].report().groups.allSatisfy { $0.replica.divergence == nil })
        }
    }

    @Test("A query of all shards sees each entry once while slots move")
    func allDuringAResize() async throws {
        try await withCluster(of: 2) { nodes in
            let handles = try await hostAccounts(on: nodes)
            try await handles[0].fill()
            let resizing = Task { for count in [9, 2, 5] { try await handles[0].shards.resize(to: count) } }
            while try await handles[1].shards.count != 5 {
                #expect(try await handles[1].all.total().reduce(0, +) == 20_000)
            }
            try await resizing.value
        }
    }

    @Test(
        "Entries and loans above the members' limit on values travel between shards, and large results come one by one")
    func aboveTheValueLimit() async throws {
        try await withCluster(of: 3, configure: { $0.valueLimitBytes = 1 << 16 }) { nodes in
            let accounts = try await hostAccounts(on: nodes, shards: 2, placement: .replicas(1))[0]
            let some = Array(names.prefix(12))
            let note = [UInt8](repeating: 7, count: 15_000)
            for name in some { try await accounts.annotate(name, with: note) }
            #expect(try await accounts.sum(of: some) == 0)
            for _ in 0..<6 { try await accounts.extendNote(of: "long", by: note) }
            try await accounts.shards.resize(to: 1)
            try await accounts.shards.resize(to: 3)
            #expect(try await accounts.shards.verifiedStatuses().reduce(0) { $0 + $1.entries } == 13)
            let client = try await connect(to: nodes[0])
            let remote = try await client.shards(Accounts.self, "accounts")
            var calls: [Call<[UInt8]?>] = []
            for name in some + some { calls.append(try await remote.pipeline.copyNote(of: name)) }
            for call in calls { #expect(try await call.value == note) }
            await client.close()
        }
    }

    @Test("A resize changes nothing while a shard is suspended")
    func suspendedShard() async throws {
        try await withCluster(of: 2) { nodes in
            let placement = ReplicaPlacement.custom("none for shard 0") { $0.group == "accounts/0" ? [] : $0.members }
            let accounts = try await hostAccounts(on: nodes, placement: placement)[0]
            #expect(try await accounts.deposit(1, to: "c") == 1)
            let error = await #expect(throws: LockstepError.self) {
                try await accounts.within(.seconds(2)).shards.resize(to: 8)
            }
            #expect(error?.code == .groupSuspended && error?.message.contains("The shards 0 of") == true)
            #expect(try await accounts.shards.count == 4)
            let client = try await connect(to: nodes[0])
            #expect(try await client.shards(Accounts.self, "accounts").deposit(1, to: "a") == 1)
            await client.close()
        }
    }
}
