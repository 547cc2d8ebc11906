@_spi(Services) import Lockstep
import LockstepCollections
import LockstepCoreTesting
import Testing

@Replicated
distributed actor Exchange {
    private var balances = ReplicatedMap<String, Int>()
    private var asks = ReplicatedSortedMap<Int, ReplicatedSet<String>>()
    private var journal = ReplicatedArray<String>()

    distributed func open(_ numbers: Range<Int>) {
        for number in numbers {
            balances["account \(number)"] = number
            asks[number % 7, default: []].insert("account \(number)")
            journal.append("opened \(number)")
        }
    }

    /// Depends on the order of a map and of a set.
    distributed func closeFirst() -> [String] {
        let names = [balances.first?.key, asks.first?.value.first].compactMap(\.self)
        for name in names { balances[name] = nil }
        return names + [journal.popFirst() ?? ""]
    }
}

@Suite("Replicated collections in a group", .timeLimit(.minutes(1)))
struct ReplicationTests {
    @Test("An update may depend on the order of the collections")
    func isDeterministic() async throws {
        try await checkDeterminism(of: { Exchange(actorSystem: $0) }) { exchange in
            try await exchange.open(0..<100)
            for _ in 0..<20 { _ = try await exchange.closeFirst() }
        }
    }

    @Test(
        "Large collections keep their hash and their order through a transfer or a snapshot", arguments: [false, true])
    func areRestored(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let exchange = try await cluster.host("exchange") { Exchange(actorSystem: $0) }
            try await exchange["a"].open(0..<3000)
            if durable { try await exchange["c"].group.takeSnapshot() }
            try await cluster["c"].leave()
            try await cluster.start(["c"])
            var hashes: Set<UInt64> = []
            #expect(try await exchange["c"].closeFirst().last == "opened 0")
            for name in cluster.names {
                try await exchange[name].group.wait { _ in true }
                hashes.insert(try await exchange[name].group.stateHash())
            }
            #expect(hashes.count == 1)
        }
    }
}
