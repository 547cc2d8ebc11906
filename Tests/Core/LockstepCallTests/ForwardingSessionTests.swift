import Distributed
import LockstepCoreTesting
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

struct OverLimit: Error, Codable, Equatable { let number: Int }

/// Keeps numbers up to 1,000,000, in their order.
@Replicated
distributed actor NumberList: ClientAware {
    private var numbers: [Int] = []
    private var endedSessions = 0

    @discardableResult
    distributed func add(_ number: Int) throws -> Int {
        guard number <= 1_000_000 else { throw OverLimit(number: number) }
        numbers.append(number)
        return numbers.count
    }

    distributed func version() -> UInt64 { context.version }

    distributed func size(of bytes: [UInt8]) -> Int { bytes.count }

    @Query distributed func entries() -> [Int] { numbers }

    @Query distributed func entry(at place: Int) throws -> Int? {
        guard place >= 0 else { throw OverLimit(number: place) }
        return numbers.dropFirst(place).first
    }

    func sessionEnded(_ session: SessionKey) { endedSessions += 1 }
}

@Suite("Calls of a member without a replica", .timeLimit(.minutes(1)))
struct ForwardingSessionTests {
    /// Runs a test on four nodes, of which the last two have no replica.
    private func withSpares(_ body: ([Node], [NumberList.Handle]) async throws -> Void) async throws {
        try await withCluster(of: 4) { nodes in
            var handles: [NumberList.Handle] = []
            for node in nodes {
                handles.append(
                    try await node.host("list", placement: .replicas(2, atLeast: 1)) { NumberList(actorSystem: $0) })
            }
            try await body(nodes, handles)
        }
    }

    @Test("A spare gets results, typed errors and long values as a replica does")
    func resultsAndErrors() async throws {
        try await withSpares { nodes, handles in
            let spare = handles[3]
            let count = try await spare.add(7)
            #expect(count == 1)
            #expect(try await spare.entry(at: 0) == 7)
            #expect(try await spare.reading(.local).entry(at: 1) == nil)
            await #expect(throws: OverLimit(number: 2_000_000)) { try await spare.add(2_000_000) }
            await #expect(throws: OverLimit(number: -1)) { try await spare.entry(at: -1) }
            #expect(try await spare.size(of: Array(repeating: 1, count: 3 << 20)) == 3 << 20)
            #expect(try await NumberList.resolve(id: "list", using: nodes[3].actorSystem).add(8) == 2)
            #expect(try await spare.batch { try $0.add(9) }.value == 3)
            #expect(spare.group.members.map(\.name) == ["a", "b"])
        }
    }

    @Test("A spare's pipeline runs once and in order while the replicas die and the spare takes over")
    func pipelineThroughFailures() async throws {
        try await withSpares { nodes, handles in
            var calls: [Call<Int>] = []
            for number in 0..<6000 {
                calls.append(try await handles[3].pipeline.add(number))
                if number == 2000 { await nodes[0].membership.leave(isAbrupt: true) }
                if number == 4000 {
                    _ = try await handles[2].entries()
                    try await handles[2].group.wait(forMembers: 2)
                    await nodes[1].membership.leave(isAbrupt: true)
                }
            }
            for (place, call) in calls.enumerated() { #expect(try await call.value == place + 1) }
            #expect(try await handles[3].entries() == Array(0..<6000))
        }
    }

    @Test("A spare's call ends at its own deadline while the group is suspended")
    func deadlines() async throws {
        try await withCluster(of: 3) { nodes in
            var handles: [NumberList.Handle] = []
            var options = GroupOptions()
            options.sends = false
            for node in nodes {
                handles.append(
                    try await node.host("list", placement: .replicas(2), options: options) {
                        NumberList(actorSystem: $0)
                    })
            }
            while try await handles[2].group.status().placement.spares.isEmpty { try await Task.yieldUnlessCancelled() }
            // A batch travels alone, so the second call waits for it.
            let slow = Task { [handles] in try await handles[2].batch { try $0.add(1) } }
            defer { slow.cancel() }
            while try handles[2].group.channel.forwarding.replies.isEmpty { try await Task.yieldUnlessCancelled() }
            let error = await #expect(throws: LockstepError.self) {
                try await handles[2].within(.milliseconds(20)).add(2)
            }
            #expect(error?.code == .notExecuted)
            #expect(try handles[2].group.channel.forwarding.replies.contains { !$0.isAnswered })
        }
    }

    @Test("A client is told the replicas by a member that has none")
    func clientsLearnTheReplicas() async throws {
        try await withCluster(of: 4) { nodes in
            let last = ReplicaPlacement.custom("the last") { Array($0.members.suffix(1)) }
            var handles: [NumberList.Handle] = []
            for node in nodes {
                handles.append(try await node.host("list", placement: last) { NumberList(actorSystem: $0) })
            }
            try await handles[0].add(1)
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            let list = try await client.group(NumberList.self, "list")
            #expect(try await list.add(2) == 2)
            await client.close()
            let channel = try #require(try list.group.way.client as? ClientChannel)
            #expect(channel.session.replicas == [nodes[3].membership.view.me.incarnation])
        }
    }
}

@Suite("Batches", .timeLimit(.minutes(1)))
struct BatchTests {
    @Test("The calls of a batch run in order as one update, and each has its own outcome")
    func oneUpdate() async throws {
        try await withCluster(of: 3) { nodes in
            let handles = try await hostEverywhere("list", on: nodes) { NumberList(actorSystem: $0) }
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            for (round, handle) in [handles[1], try await client.group(NumberList.self, "list")].enumerated() {
                let (first, last) = try await handle.batch { (try $0.version(), try $0.version()) }
                #expect(try first.value == last.value)
                var calls: [BatchedCall<Int>] = []
                await #expect(throws: OverLimit(number: 2_000_000)) {
                    try await handle.batch { batch in calls = try [1, 2_000_000, 3].map { try batch.add($0) } }
                }
                #expect(calls.map { try? $0.value } == [2 * round + 1, nil, 2 * round + 2])
            }
            #expect(try await handles[2].entries() == [1, 3, 1, 3])
            await client.close()
        }
    }

    @Test("A batch whose closure throws sends nothing")
    func unsent() async throws {
        try await withCluster(of: 1) { nodes in
            let list = try await nodes[0].host("list") { NumberList(actorSystem: $0) }
            var call: BatchedCall<Int>?
            await #expect(throws: CancellationError.self) {
                try await list.batch { batch in
                    call = try batch.add(1)
                    throw CancellationError()
                }
            }
            let error = #expect(throws: LockstepError.self) { try call?.value }
            #expect(error?.code == .notExecuted)
            #expect(try await list.entries().isEmpty)
        }
    }

    @Test("A batch that is larger than the ring is logged and replayed")
    func durable() async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(on: "a")[0]
            try await diary.batch { for number in 0..<50_000 { try $0.add(number) } }
            await cluster.crash()
            #expect(try await cluster.startDiary(on: "a")[0].all() == Array(0..<50_000))
        }
    }
}

/// Passes numbers to a ``NumberList``, and notes the answers.
@Replicated
distributed actor Saga: ResultAware {
    private var numbers: [EffectID: Int] = [:]
    private var positions: [Int] = []
    private var undone: [Int] = []

    distributed func pass(_ number: Int) {
        numbers[call(NumberList.Handle(named: "list")).add(number)] = number
    }

    func effectSucceeded(_ result: EffectResult) {
        if numbers.removeValue(forKey: result.id) != nil { positions.append((try? result.value()) ?? -1) }
    }

    func effectFailed(_ failure: EffectFailure) {
        if let error = failure.error as? OverLimit, numbers.removeValue(forKey: failure.id) == error.number {
            undone.append(error.number)
        }
    }

    @Query distributed func answerCount() -> Int { positions.count + undone.count }
    @Query distributed func answers() -> [[Int]] { [positions, undone] }
}

@Suite("Results of calls between groups", .timeLimit(.minutes(1)))
struct ForwardedResultTests {
    @Test("The source gets each result and each typed error once, in a burst and through takeovers")
    func resultsInABurst() async throws {
        try await withCluster(of: 3) { nodes in
            _ = try await hostEverywhere("list", on: nodes) { NumberList(actorSystem: $0) }
            let sagas = try await hostEverywhere("saga", on: nodes) { Saga(actorSystem: $0) }
            let numbers = (0..<20_000).map { $0.isMultiple(of: 1000) ? 2_000_000 + $0 : $0 }
            for (place, number) in numbers.enumerated() {
                _ = try await sagas[1].pipeline.pass(number)
                if place % 3000 == 2999 { try await sagas[place % 3].group.setRunsEffects(true) }
            }
            try await sagas[1].group.wait { $0.answerCount() == numbers.count }
            #expect(try await sagas[2].answers() == [Array(1...19_980), numbers.filter { $0 > 1_000_000 }])
        }
    }

    @Test("A long outbox delays new calls only while it shrinks")
    func throttle() async throws {
        let throttle = Throttle()
        throttle.note(calls: Throttle.callsMax, progress: 1)
        let error = await #expect(throws: LockstepError.self) { try await throttle.pass(by: 0, in: "g") }
        #expect(error?.code == .overloaded)
        throttle.note(calls: Throttle.callsMax / 2, progress: 2)
        #expect(!throttle.isClosed)
        throttle.note(calls: Throttle.callsMax, progress: 2)
        try await throttle.pass(by: .max, in: "g")
        throttle.note(calls: 2 * Throttle.callsMax, progress: 2)
        #expect(!throttle.isClosed)
        throttle.note(calls: 2 * Throttle.callsMax, progress: 3)
        #expect(throttle.isClosed)

        // The calls for another target go on, while the backlog stays.
        var progress: UInt64 = 4
        while throttle.isClosed {
            throttle.note(calls: 2 * Throttle.callsMax, progress: progress)
            progress += 1
            try await Task.sleep(for: .milliseconds(1))
        }
        throttle.note(calls: 2 * Throttle.callsMax, progress: progress)
        #expect(!throttle.isClosed)
    }
}
