import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("Limits", .timeLimit(.minutes(2)))
struct LimitTests {
    @Test("A member at its memory limit refuses only its own new updates, and recovers")
    func refusesAndRecovers() async throws {
        try await withCluster(of: 2) { nodes in
            var options = GroupOptions()
            options.allowedAtMemoryLimit = ["withdraw"]
            let ledgers = try await hostEverywhere("ledger", on: nodes, options: options) { Ledger(actorSystem: $0) }
            let watch = try #require(MemoryWatch(limitBytes: 100, nodes[0].lifecycle.incarnation.registry))
            for bytes in [100, 95] {
                watch.note(usedBytes: bytes)
                #expect(await code { _ = try await ledgers[0].deposit(1, to: "x") } == .overloaded)
                #expect(await code { _ = try await ledgers[0].store(Array(repeating: 0, count: 5000)) } == .overloaded)
            }
            let later = try await hostEverywhere("later", on: nodes) { Ledger(actorSystem: $0) }
            #expect(await code { _ = try await later[0].deposit(1, to: "x") } == .overloaded)
            #expect(try await ledgers[1].deposit(5, to: "x") == 5)
            #expect(try await ledgers[0].withdraw(2, from: "x") == 3)
            #expect(try await ledgers[0].balance(of: "x") == 3)
            watch.note(usedBytes: 94)
            #expect(try await ledgers[0].deposit(1, to: "x") == 4)
        }
    }

    @Test("A client's update that all members refuse at their memory limits does not hold up one that frees memory")
    func clientAtTheLimit() async throws {
        try await withCluster(of: 1) { nodes in
            var options = GroupOptions()
            options.allowedAtMemoryLimit = ["withdraw"]
            _ = try await hostEverywhere("ledger", on: nodes, options: options) { Ledger(actorSystem: $0) }
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            configuration.callTimeout = .seconds(3600)
            let client = try await Client.connect(configuration)
            let ledger = try await client.group(Ledger.self, "ledger")
            _ = try await ledger.deposit(5, to: "x")
            try #require(MemoryWatch(limitBytes: 100, nodes[0].lifecycle.incarnation.registry)).note(usedBytes: 100)
            #expect(await code { _ = try await ledger.deposit(1, to: "x") } == .overloaded)
            #expect(try await ledger.withdraw(2, from: "x") == 3)
            await client.close()
        }
    }

    @Test("A node notices that its process is above `memoryLimitBytes`")
    func samplesItsProcess() async throws {
        try await withCluster(of: 1, configure: { $0.memoryLimitBytes = 1 << 20 }) { nodes in
            let ledger = try await hostLedger(on: nodes)[0]
            while await code(of: { _ = try await ledger.deposit(1, to: "x") }) != .overloaded {
                try await Task.sleep(for: .milliseconds(10))
            }
        }
    }

    @Test("The lowest memory limit among a process's cgroups applies")
    func readsTheControlGroup() {
        var files = [
            "/sys/fs/cgroup/a/b/memory.max": "max\n", "/sys/fs/cgroup/a/memory.max": "500\n",
            "/sys/fs/cgroup/memory.max": "900\n", "/sys/fs/cgroup/memory/a/memory.limit_in_bytes": "700\n",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
        ]
        for (groups, limit) in [("0::/a/b\n", 500), ("4:memory:/a\n", 700), ("4:memory:/\n", nil)] {
            files["/proc/self/cgroup"] = groups
            #expect(ResidentMemory.limitBytes { files[$0] } == limit)
        }
    }
}
