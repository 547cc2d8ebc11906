import CLockstep
import LockstepCoreTesting
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("Clients", .timeLimit(.minutes(2)))
struct ClientTests {
    private let cluster = ClusterFixture(size: 3)

    @Test("A client calls updates and queries through a member")
    func callThroughAMember() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        let client = try await cluster.connect()
        #expect(client.members.map(\.name) == ["a", "b", "c"])
        let ledger = try await client.group(Ledger.self, "ledger")
        #expect(try await ledger.deposit(5, to: "x") == 5)
        #expect(try await ledger.deposit(1, to: "x") == 6)
        #expect(try await ledgers[1].deposit(1, to: "x") == 7)
        #expect(try await ledger.balance(of: "x") == 7)
        #expect(try await ledger.reading(.local).balance(of: "y") == 0)
        #expect(try await ledger.total == 7)
        try await ledger.note("hello")
        #expect(try await ledgers[2].lines() == ["hello"])
        try await expectEqualCopies(ledgers)
        await client.close()
        await leave(nodes)
    }

    @Test("A client receives the errors of methods and of invalid calls")
    func clientReceivesErrors() async throws {
        let nodes = try await cluster.found()
        _ = try await hostLedger(on: nodes)
        let client = try await cluster.connect()
        let ledger = try await client.group(Ledger.self, "ledger")
        await #expect(throws: Overdrawn(account: "x", missing: 5)) { _ = try await ledger.withdraw(5, from: "x") }
        await #expect(throws: Overdrawn(account: "nobody", missing: 0)) { try await ledger.check("nobody") }
        #expect(await code { try await ledger.group.wait { _ in true } } == .unsupported)
        #expect(try await ledger.deposit(1, to: "x") == 1)
        await client.close()
        #expect(await code { _ = try await ledger.deposit(1, to: "x") } == .clientClosed)
        await client.close()
        await leave(nodes)
    }

    /// Calls are given up by other threads than that of the client, at any moment.
    @Test("A client keeps working while its calls are cancelled")
    func goOnWhileTheirCallsAreCancelled() async throws {
        let nodes = try await cluster.found()
        _ = try await hostLedger(on: nodes)
        let client = try await cluster.connect()
        let ledger = try await client.group(Ledger.self, "ledger")
        await withTaskGroup(of: Void.self) { group in
            for caller in 0..<200 {
                group.addTask {
                    for round in 0..<100 {
                        let call = Task { try await ledger.deposit(1, to: "x") }
                        try? await Task.sleep(for: .microseconds((caller + round) % 10 * 1000))
                        call.cancel()
                        _ = await call.result
                    }
                }
            }
        }
        #expect(try await ledger.deposit(1, to: "y") == 1)
        await client.close()
        await leave(nodes)
    }

    @Test("A client fails over to another member and runs every update once")
    func goOnWithAnotherMemberAndRunEveryUpdateOnce() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        let client = try await cluster.connect()
        let ledger = try await client.group(Ledger.self, "ledger")
        async let acknowledged: Int = withThrowingTaskGroup(of: Int.self) { group in
            for _ in 0..<4 {
                group.addTask {
                    for _ in 0..<200 { _ = try await ledger.deposit(1, to: "x") }
                    return 200
                }
            }
            return try await group.reduce(0, +)
        }
        while try await ledgers[2].balance(of: "x") < 200 { try await Task.yieldUnlessCancelled() }
        // The member that the client calls, without a word to the others.
        await nodes[0].membership.leave(isAbrupt: true)
        #expect(try await acknowledged == 800)
        for ledger in ledgers[1...] { #expect(try await ledger.balance(of: "x") == 800) }
        #expect(try await ledger.deposit(1, to: "x") == 801)
        while client.members.map(\.name) != ["b", "c"] { try await Task.yieldUnlessCancelled() }
        try await expectEqualCopies(Array(ledgers[1...]))
        await client.close()
        await leave(nodes)
    }

    /// It listens for clients a moment after it is in the view.
    @Test("A client reaches a member that joins later")
    func reachAMemberThatComesLater() async throws {
        let cluster = ClusterFixture(size: 1)
        var nodes = try await cluster.found()
        let first = try await nodes[0].host("ledger") { Ledger(actorSystem: $0) }
        let client = try await cluster.connect()
        for name in ["b", "c", "d"] {
            let node = try await cluster.join(name)
            nodes.append(node)
            async let hosted = node.host("ledger") { Ledger(actorSystem: $0) }
            let ledger = try await client.group(Ledger.self, "ledger", through: .named(name))
            _ = try await (ledger.deposit(1, to: "x"), hosted)
        }
        #expect(try await first.balance(of: "x") == 3)
        await client.close()
        await leave(nodes)
    }

    /// A query that ends one member would end the next one too.
    @Test("A query that stalled one member is not retried on another")
    func stallingQueryIsNotRetried() async throws {
        var cluster = cluster
        cluster.stallTimeout = .milliseconds(400)
        let nodes = try await cluster.found()
        let slow = try await hostEverywhere("slow", on: nodes) { Slow(actorSystem: $0) }
        let client = try await cluster.connect()
        let latch = Latch.named(#function)
        defer { latch.open() }
        let asked = try await client.group(Slow.self, "slow", through: .named("a"))
        #expect(await code { _ = try await asked.look(#function) } == .noAnswer)
        _ = try await nodes[1].view { $0.members.count == 2 }
        #expect(latch.arrivals == 1)
        #expect(try await client.group(Slow.self, "slow").numbers() == [])
        _ = try await slow[2].append(1)
        await client.close()
        await leave(nodes)
    }

    @Test("A client's pipeline keeps its order when a member leaves")
    func keepTheOrderOfAPipelineWhenMembersLeave() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        let client = try await cluster.connect()
        let ledger = try await client.group(Ledger.self, "ledger")
        async let calls = begin(1000, on: ledger)
        while try await ledgers[2].lines().count < 100 { try await Task.yieldUnlessCancelled() }
        await nodes[0].leave()
        for call in try await calls { try await call.value }
        #expect(try await ledgers[2].lines() == (0..<1000).map { "\($0)" })
        await client.close()
        await leave(nodes)
    }

    private func begin(_ count: Int, on ledger: Ledger.Handle) async throws -> [Call<Void>] {
        var calls: [Call<Void>] = []
        for number in 0..<count { calls.append(try await ledger.pipeline.note("\(number)")) }
        return calls
    }

    @Test(
        "A client chooses its member by the given policy",
        arguments: [.random, .roundRobin, .nearest, .key("k"), .named("c")] as [Client.MemberPolicy])
    func chooseTheirMember(_ policy: Client.MemberPolicy) async throws {
        let nodes = try await cluster.found()
        _ = try await hostEverywhere("caller", on: nodes) { CallerTeller(actorSystem: $0) }
        let client = try await cluster.connect()
        let teller = try await client.group(CallerTeller.self, "caller", through: policy)
        var callers: Set<String> = []
        for _ in 0..<60 { callers.insert(try await teller.caller()) }
        switch policy {
        case .random, .roundRobin: #expect(callers == ["a", "b", "c"])
        case .named(let name): #expect(callers == [name])
        default: #expect(callers.count == 1)
        }
        for member in client.members { #expect(try await teller.on(member).askedCaller() == member.name) }
        await client.close()
        await leave(nodes)
    }

    @Test("The nearest member stays the same when the other members have answered too")
    func stayWithTheNearestMember() async throws {
        let nodes = try await cluster.found()
        _ = try await hostEverywhere("caller", on: nodes) { CallerTeller(actorSystem: $0) }
        for _ in 0..<10 {
            let client = try await cluster.connect()
            let teller = try await client.group(CallerTeller.self, "caller", through: .nearest)
            let first = try await teller.caller()
            for member in client.members { _ = try await teller.on(member).askedCaller() }
            // The client keeps its choice for a moment before it compares the members again.
            try await Task.sleep(for: .nanoseconds(ClientMap.pauseMin))
            #expect(try await teller.caller() == first)
            await client.close()
        }
        await leave(nodes)
    }

    @Test("A client finds the only replica of a group")
    func findTheReplicasOfAGroup() async throws {
        let nodes = try await cluster.found()
        for node in nodes { _ = try await node.host("ledger", placement: .replicas(1)) { Ledger(actorSystem: $0) } }
        let client = try await cluster.connect()
        for policy in [.first, .key("z"), .roundRobin] as [Client.MemberPolicy] {
            let ledger = try await client.group(Ledger.self, "ledger", through: policy)
            for _ in 0..<4 { _ = try await ledger.deposit(1, to: "x") }
        }
        await client.close()
        await leave(nodes)
    }

    @Test("A client misses no published change when a member leaves")
    func clientMissesNoChangeWhenAMemberLeaves() async throws {
        let nodes = try await cluster.found()
        let beacons = try await hostEverywhere("beacon", on: nodes) { Beacon(actorSystem: $0) }
        let client = try await cluster.connect()
        let beacon = try await client.group(Beacon.self, "beacon")
        let first = try await beacon.light(0)
        let changes = beacon.group.changes
        // The client never receives the changes before its first watch, and says so although the group is quiet.
        #expect(
            try await beacon.group.changes(after: .end(of: first - 1)).first(1) == [.lagged(cursor: .end(of: first))])
        async let lit = changes.lit(upTo: 60)
        for level in 1...30 { _ = try await beacons[2].light(level) }
        await nodes[0].leave()
        // Several of one version.
        try await beacons[1].flash(Array(31...60))
        #expect(try await lit == Array(1...60))
        let again = beacon.group.changes(after: .end(of: first))
        #expect(try await again.lit(upTo: 60) == Array(1...60))
        await client.close()
        await leave(nodes)
    }

    @Test("A client does not receive changes addressed to another client")
    func clientReceivesOnlyItsOwnChanges() async throws {
        let nodes = try await cluster.found()
        let seats = try await hostEverywhere("seats", on: nodes) { Seats(actorSystem: $0) }
        let clients = [try await cluster.connect(), try await cluster.connect()]
        let handles = [
            try await clients[0].group(Seats.self, "seats"), try await clients[1].group(Seats.self, "seats"),
        ]
        for (seat, handle) in handles.enumerated() { #expect(try await handle.take(seat) == true) }
        let changes = handles.map(\.group.changes)
        let here = seats[0].group.changes
        for seat in [0, 1, 1] { try await seats[2].call(seat) }
        try await seats[2].close()
        #expect(try await changes[0].first(2).map(\.change) == [.called(0), .closed])
        #expect(try await changes[1].first(3).map(\.change) == [.called(1), .called(1), .closed])
        #expect(try await here.first(4).map(\.change) == [.called(0), .called(1), .called(1), .closed])
        for client in clients { await client.close() }
        await leave(nodes)
    }

    @Test("Two sessions on one connection each receive their own changes")
    func sessionsReceiveTheirOwnChanges() async throws {
        let nodes = try await cluster.found()
        let seats = try await hostEverywhere("seats", on: nodes) { Seats(actorSystem: $0) }
        let client = try await cluster.connect()
        // Both are told over one connection.
        let handles = [
            try await client.group(Seats.self, "seats", through: .named("a")),
            try await client.group(Seats.self, "seats", through: .named("a")),
        ]
        for (seat, handle) in handles.enumerated() { #expect(try await handle.take(seat) == true) }
        let changes = handles.map(\.group.changes)
        for seat in [0, 1, 1, 0] { try await seats[2].call(seat) }
        try await seats[2].close()
        #expect(try await changes[0].first(3).map(\.change) == [.called(0), .called(0), .closed])
        #expect(try await changes[1].first(3).map(\.change) == [.called(1), .called(1), .closed])
        await client.close()
        await leave(nodes)
    }

    // MARK: - Sessions

    @Test("An update of an expired session is refused")
    func sessionsEndWhenNothingIsHeard() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        let ghost = try await cluster.openSession(timeout: .milliseconds(200))
        while try await sessions(ledgers[0]) > 0 { try await Task.sleep(for: .milliseconds(10)) }
        let update = ClientRequest.update(
            "ledger", ClientCallID(session: ghost.key, sequence: 0, settled: 0), patience: 1_000_000_000,
            method: try #require(Ledger.schema.methods.first { $0.name == "note(_:)" }).number,
            baggage: [], arguments: try WireWriter.bytes(of: "late"))
        guard case .refusal(_, let code, _) = try await ghost.ask(update) else {
            Issue.record("an update has run without a session")
            return
        }
        #expect(code == LockstepError.Code.sessionExpired.description)
        guard case .refusal(_, code, _) = try await ghost.ask(.keep("ledger", ghost.key)) else {
            Issue.record("a keep-alive was not refused as the update was")
            return
        }
        #expect(try await ledgers[0].lines().isEmpty)
        try await expectEqualCopies(ledgers)
        await leave(nodes)
    }

    @Test("An idle client keeps its session until it closes")
    func sessionsLastAsLongAsTheirClient() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        var configuration = cluster.clientConfiguration
        configuration.sessionTimeout = .seconds(6)
        let client = try await Client.connect(configuration)
        let ledger = try await client.group(Ledger.self, "ledger")
        let before = try await ledgers[1].group.status().updates
        // The client renews its session after each third of the timeout.
        while try await ledgers[1].group.status().updates < before + 4 { try await Task.sleep(for: .milliseconds(50)) }
        #expect(try await ledger.deposit(1, to: "x") == 1)
        #expect(try await sessions(ledgers[1]) == 1)
        await client.close()
        #expect(try await sessions(ledgers[0]) == 0)
        await leave(nodes)
    }

    @Test("A client keeps its session when the wall clock of a member steps a day ahead")
    func sessionsIgnoreTheWallClock() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        let client = try await cluster.connect()
        let ledger = try await client.group(Ledger.self, "ledger")
        var ahead = CallArguments()
        let method = try #require(try ledgers[0].group.channel.method(ActorSchema.number(of: "note(_:)")))
        let tomorrow = Timestamp(nanoseconds: lockstep_realtime_ns()) + .seconds(86_400)
        ahead.begin(CallHeader(.call, method: method.number, stamp: tomorrow.nanoseconds))
        try ahead.add("tomorrow")
        try await ledgers[0].group.queue.call(ahead, deadline: Duration.seconds(30).deadline, returning: Void.self)
        // A proposal to end the session would be ordered before this member's next update.
        #expect(try await ledgers[0].deposit(1, to: "x") == 1)
        #expect(try await ledger.deposit(1, to: "x") == 2)
        #expect(try await sessions(ledgers[0]) == 1)
        await client.close()
        await leave(nodes)
    }

    @Test("An actor is told when a client's session ends")
    func actorsHearOfTheEndOfSessions() async throws {
        let nodes = try await cluster.found()
        let seats = try await hostEverywhere("seats", on: nodes) { Seats(actorSystem: $0) }
        let first = try await cluster.connect()
        let second = try await cluster.connect()
        #expect(try await first.group(Seats.self, "seats").take(1) == true)
        // No reference to that handle remains.
        while try await seats[0].taken() > 0 { try await Task.yieldUnlessCancelled() }
        let handles = [
            try await first.group(Seats.self, "seats"), try await second.group(Seats.self, "seats", through: .key("x")),
        ]
        #expect(try await handles[0].take(1) == true)
        #expect(try await handles[1].take(1) == false)
        #expect(try await seats[1].take(2) == false)
        await first.close()
        #expect(try await handles[1].take(1) == true)
        await second.close()
        for seats in seats { #expect(try await seats.taken() == 0) }
        await leave(nodes)
    }

    @Test("A late member receives the client sessions with the state")
    func lateMemberReceivesTheSessions() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        let client = try await cluster.connect()
        let ledger = try await client.group(Ledger.self, "ledger")
        _ = try await ledger.deposit(5, to: "x")
        let late = try await cluster.join("late")
        let lateLedger = try await late.host("ledger") { Ledger(actorSystem: $0) }
        #expect(try await lateLedger.balance(of: "x") == 5)
        #expect(try await sessions(lateLedger) == 1)
        await leave(nodes)
        #expect(try await ledger.deposit(1, to: "x") == 6)
        _ = ledgers
        await client.close()
        await late.leave()
    }

    private func sessions(_ ledger: Ledger.Handle) async throws -> Int {
        // The query makes this replica catch up with the others.
        _ = try await ledger.balance(of: "")
        return try await ledger.group.channel.onReplica { replica in
            (replica as? ActorReplica<Ledger>)?.system.withEffects(\.sessions.count) ?? -1
        }
    }

    // MARK: - Rejected clients

    @Test("Connecting fails without a cluster or with an invalid configuration")
    func connectingFailsWithoutACluster() async throws {
        var configuration = ClientConfiguration(cluster: "nobody-\(UInt64.random(in: .min ... .max))")
        configuration.connectTimeout = .milliseconds(200)
        #expect(await code { _ = try await Client.connect(configuration) } == .joinTimedOut)
        configuration.seeds = NodeAddress.free(1)
        configuration.security = .plaintext
        #expect(await code { _ = try await Client.connect(configuration) } == .joinTimedOut)
        configuration.sessionTimeout = .zero
        #expect(await code { _ = try await Client.connect(configuration) } == .invalidConfiguration)
    }

    @Test("A client that would keep no change for its readers is refused")
    func clientKeepsAtLeastOneChange() async throws {
        var configuration = ClientConfiguration(cluster: "absent-\(UInt64.random(in: .min ... .max))")
        configuration.connectTimeout = .milliseconds(200)
        configuration.changesKept = 0
        #expect(await code { _ = try await Client.connect(configuration) } == .invalidConfiguration)
    }

    @Test("A client with another key is rejected")
    func withAnotherKeyAreTurnedAway() async throws {
        let alone = ClusterFixture(size: 1)
        let node = try await alone.join("a")
        var configuration = alone.clientConfiguration
        configuration.key = .secret(Array(repeating: 1, count: 32))
        let error = await #expect(throws: LockstepError.self) { _ = try await Client.connect(configuration) }
        #expect(error?.code == .invalidConfiguration && error?.message.contains("different keys") == true)
        await node.leave()
    }

    @Test("A client with another actor type gets `schemaMismatch`")
    func ofAnotherActorAreTold() async throws {
        let alone = ClusterFixture(size: 1)
        let node = try await alone.join("a")
        _ = try await node.host("ledger") { Ledger(actorSystem: $0) }
        let client = try await alone.connect()
        #expect(await code { _ = try await client.group(OtherLedger.self, "ledger") } == .schemaMismatch)
        await client.close()
        await node.leave()
    }

    @Test("A client waits until its group is hosted or its call times out")
    func waitForTheGroup() async throws {
        let alone = ClusterFixture(size: 1)
        let node = try await alone.join("a")
        var configuration = alone.clientConfiguration
        configuration.callTimeout = .milliseconds(200)
        let hasty = try await Client.connect(configuration)
        #expect(await code { _ = try await hasty.group(Ledger.self, "ledger") } == .groupNotHosted)
        let client = try await alone.connect()
        async let early = client.group(Ledger.self, "ledger")
        try await Task.sleep(for: .milliseconds(100))
        _ = try await node.host("ledger") { Ledger(actorSystem: $0) }
        #expect(try await early.deposit(1, to: "x") == 1)
        await hasty.close()
        await client.close()
        await node.leave()
    }
}

/// Says which member a call came through.
@Replicated
distributed actor CallerTeller {
    private var count = 0

    distributed func caller() -> String {
        count += 1
        return context.caller.name
    }

    @Query
    distributed func askedCaller() -> String { context.caller.name }
}

extension Changes.Element {
    /// The published change; nil if changes were missed.
    fileprivate var change: Change? {
        if case .change(let change, _) = self { change } else { nil }
    }
}

extension Changes<Beacon.Change> {
    /// The levels that were lit, up to one.
    func lit(upTo last: Int) async throws -> [Int] {
        var levels: [Int] = []
        for try await publication in self {
            guard case .change(.lit(let level), _) = publication else { continue }
            levels.append(level)
            if level == last { break }
        }
        return levels
    }
}
