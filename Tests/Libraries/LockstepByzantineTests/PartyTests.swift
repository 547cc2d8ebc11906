import LockstepProcesses
import LockstepTesting
import Testing

@testable import LockstepByzantine

struct Ledger: AgreedMachine, Equatable {
    var entries: [String] = []
    var authors: Set<PublicKey> = []

    mutating func apply(_ entry: String, from client: PublicKey) -> Int {
        entries.append(entry)
        authors.insert(client)
        return entries.count
    }
}

private struct OtherMachine: AgreedMachine {
    func apply(_ request: [Double], from client: PublicKey) -> Int { 0 }
}

/// Four parties on a loopback address of their own.
private final class Parties {
    let keys: [PrivateKey]
    let clientKeys: [PrivateKey]
    var committee: Committee
    private(set) var running: [String: (node: Node, party: Party<Ledger>)] = [:]
    private let folder: TemporaryFolder
    private let host = randomLoopbackHost()

    private init() throws {
        keys = (0..<4).map { _ in PrivateKey() }
        clientKeys = (0..<2).map { _ in PrivateKey() }
        folder = try TemporaryFolder()
        committee = Committee("ledger", parties: [], clients: Set(clientKeys.map(\.publicKey)))
        committee.parties = keys.enumerated().map { .init("p\($0)", key: $1.publicKey, at: [address($0)]) }
    }

    static func with(_ body: (Parties) async throws -> Void) async throws {
        let parties = try Parties()
        var failure: (any Error)?
        do { try await body(parties) } catch { failure = error }
        for name in parties.running.keys { await parties.stop(name) }
        if let failure { throw failure }
    }

    func address(_ number: Int) -> NodeAddress { NodeAddress(host, port: 7600 + number) }

    func configuration(_ name: String, cluster: String, expecting: Int = 1) -> NodeConfiguration {
        var configuration = NodeConfiguration(
            cluster: "\(host)-\(cluster)", name: name, expecting: expecting, dataDirectory: "\(folder.path)/\(name)")
        configuration.key = .secret(Array(repeating: 1, count: 32))
        configuration.failureTimeout = .seconds(2)
        return configuration
    }

    func start(_ places: Int...) async throws {
        for place in places { try await start("p\(place)", as: place, at: place) }
    }

    func start(_ name: String, as place: Int, at number: Int) async throws {
        let node = try await Node.join(configuration(name, cluster: name))
        do {
            running[name] = (
                node,
                try await Party(
                    of: committee, key: keys[place], on: node, listeningAt: address(number), running: Ledger())
            )
        } catch {
            await node.leave()
            throw error
        }
    }

    /// Starts a party as a cluster of three nodes.
    func startCluster(as place: Int) async throws {
        let tasks = (10...12).map { number in
            Task {
                [
                    configuration = configuration("n\(number)", cluster: "three", expecting: 3), committee,
                    key = keys[place], at = address(number)
                ] in
                let node = try await Node.join(configuration)
                return (node, try await Party(of: committee, key: key, on: node, listeningAt: at, running: Ledger()))
            }
        }
        for (number, task) in zip(10..., tasks) { running["n\(number)"] = try await task.value }
    }

    func stop(_ name: String) async {
        guard let (node, party) = running.removeValue(forKey: name) else { return }
        await party.close()
        await node.leave()
    }

    subscript(name: String) -> Party<Ledger> { running[name]!.party }
}

private func eventually(_ condition: () async throws -> Bool) async throws {
    while try await !condition() { try await Task.sleep(for: .milliseconds(20)) }
}

private func code(of body: () async throws -> Void) async -> ByzantineError.Code? {
    do { try await body() } catch { return (error as? ByzantineError)?.code }
    return nil
}

@Suite("Parties that do not trust each other", .timeLimit(.minutes(2)))
struct PartyTests {
    @Test("Parties go on without their leader, which catches up from a checkpoint, and all survive a restart")
    func leaderFails() async throws {
        try await Parties.with { parties in
            try await parties.start(0, 1, 2, 3)
            let client = try await CommitteeClient<Ledger>(of: parties.committee)
            #expect(try await client.send("first", signedBy: parties.clientKeys[0]) == 1)
            await parties.stop("p0")
            for count in 2...140 {
                #expect(try await client.send("\(count)", signedBy: parties.clientKeys[0]) == count)
            }
            #expect(try await parties["p1"].progress.view > 0)
            try await parties.start(0)
            try await eventually { try await parties["p0"].machine.entries.count == 140 }
            for place in 0..<4 { await parties.stop("p\(place)") }
            try await parties.start(0, 2, 3)
            #expect(try await client.send("last", signedBy: parties.clientKeys[1]) == 141)
            #expect(try await parties["p0"].evidence.isEmpty)
        }
    }

    @Test("A party that is a cluster goes on when the node that speaks for it leaves")
    func partyOfThreeNodes() async throws {
        try await Parties.with { parties in
            parties.committee.parties[0].addresses = (10...12).map(parties.address)
            try await parties.startCluster(as: 0)
            try await parties.start(1, 2)
            let client = try await CommitteeClient<Ledger>(of: parties.committee)
            #expect(try await client.send("a", signedBy: parties.clientKeys[0]) == 1)
            await parties.stop("n10")
            #expect(try await client.send("b", signedBy: parties.clientKeys[0]) == 2)
        }
    }

    @Test("A leader that proposes two batches is convicted everywhere, by evidence that only the right keys confirm")
    func evidence() async throws {
        try await Parties.with { parties in
            let honest = parties.committee
            try await parties.start(0, 1, 2, 3)
            // The leader's twin has its key, and knows only the last party and a client of its own.
            for place in 0..<3 { parties.committee.parties[place].addresses = [parties.address(place == 0 ? 4 : 9)] }
            try await parties.start("twin", as: 0, at: 4)
            parties.committee.parties[3].addresses = [parties.address(9)]
            #expect(try await CommitteeClient<Ledger>(of: honest).send("attack", signedBy: parties.clientKeys[0]) == 1)
            let other = Task { [committee = parties.committee, key = parties.clientKeys[1]] in
                try await CommitteeClient<Ledger>(of: committee).send("retreat", signedBy: key)
            }
            defer { other.cancel() }
            try await eventually { try await !parties["p1"].evidence.isEmpty }
            let evidence: Evidence = try WireReader.value(in: WireWriter.bytes(of: await parties["p1"].evidence[0]))
            var renamed = honest
            renamed.name = "another"
            #expect(evidence.culprit(in: honest)?.name == "p0" && evidence.culprit(in: renamed) == nil)
            try await eventually { try await parties["p2"].progress.leader == "p1" }
        }
    }

    @Test("Mistakes get clear errors, and a request without a quorum times out")
    func mistakes() async throws {
        try await Parties.with { parties in
            let key = parties.clientKeys[0]
            var small = parties.committee
            small.parties.removeLast()
            #expect(await code { _ = try await CommitteeClient<Ledger>(of: small) } == .invalidConfiguration)
            let client = try await CommitteeClient<Ledger>(of: parties.committee)
            #expect(await code { _ = try await client.send("x", signedBy: PrivateKey()) } == .notSent)
            #expect(
                await code { _ = try await client.send(String(repeating: "x", count: 300_000), signedBy: key) }
                    == .notSent)
            try await parties.start(0, 1)
            #expect(
                await code { _ = try await client.send("x", signedBy: key, within: .milliseconds(300)) } == .timedOut)
            #expect(await code { try await parties.start("again", as: 2, at: 1) } == .invalidConfiguration)
            try await parties.start(2)
            let other = try await CommitteeClient<OtherMachine>(of: parties.committee)
            #expect(await code { _ = try await other.send([1], signedBy: key) } == .undecodable)
            client.close()
            #expect(await code { _ = try await client.send("x", signedBy: key) } == .closed)
        }
    }

    @Test("Keys are those of RFC 8032, and a private key is not printed")
    func keys() throws {
        let key = try PrivateKey(secret: "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60\n")
        #expect(key.publicKey == PublicKey("d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"))
        var dumped = ""
        dump(key, to: &dumped)
        #expect(!dumped.contains("9d61") && PublicKey("d75a") == nil)
    }
}
