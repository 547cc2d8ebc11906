import Lockstep
import LockstepCollectives
import LockstepTesting
import Testing

/// Runs `body` for all values at once, and returns the results in their order.
@discardableResult
private func each<Input: Sendable, Output: Sendable>(
    of inputs: [Input], _ body: @escaping @Sendable (Input) async throws -> Output
) async throws -> [Output] {
    var outputs: [Output] = []
    for task in inputs.map({ input in Task { try await body(input) } }) { outputs.append(try await task.value) }
    return outputs
}

private func error(of body: () async throws -> some Sendable) async -> CollectiveError? {
    await #expect(throws: CollectiveError.self) { try await body() }
}

private func connect(to node: Node, as name: String) async throws -> Client {
    var configuration = ClientConfiguration(cluster: node.configuration.cluster)
    configuration.key = node.configuration.key
    configuration.name = name
    return try await Client.connect(configuration)
}

/// Returns numbers whose sum depends on their order.
private func input(_ rank: Int, count: Int) -> [Float] {
    (0..<count).map { Float($0 % 1013 * (rank * 7919 + 1)) / 7 - 9999 }
}

private func sum(of ranks: [Int], count: Int) -> [Float] {
    ranks.dropFirst().reduce(input(ranks[0], count: count)) { zip($0, input($1, count: count)).map(+) }
}

private func checkAllOperations(in teams: [Team], count: Int) async throws {
    let all = teams[0].participants
    let ranks = Array(teams.indices)
    let inputs = ranks.map { input($0, count: count) }
    let total = sum(of: ranks, count: count)
    let chunks = try await each(of: teams) { team in
        var own = inputs[team.rank]
        #expect(try await team.barrier() == all)
        let reduced = try await team.allReduce(own, .sum)
        #expect(reduced.value == total && reduced.contributors == all)
        #expect(try await team.reduce(own, .sum, to: all[1]).value == (team.rank == 1 ? total : nil))
        #expect(try await team.broadcast(team.rank == 2 ? own : [], from: all[2]) == inputs[2])
        #expect(
            try await team.allGather(Array(own.dropFirst(team.rank))).value
                == ranks.map { Array(inputs[$0].dropFirst($0)) })
        let parts = try await team.allToAll(ranks.map { Array(own.dropFirst($0)) }).value
        #expect(parts == inputs.map { Array($0.dropFirst(team.rank)) })
        let chunk = try await team.reduceScatter(own, .sum).value
        #expect(chunk.elements[...] == total[chunk.range])
        #expect(try await team.allReduce(inPlace: &own, .sum) == all)
        #expect(own == total)
        return chunk.range
    }
    #expect(chunks.joined().sorted() == Array(0..<count))
}

@Suite("Teams", .timeLimit(.minutes(2)))
struct TeamTests {
    @Test(
        "Members get the same results of all operations, at every size, in shared memory and over TCP",
        arguments: [false, true])
    func members(overTCP: Bool) async throws {
        func check(_ nodes: [Node]) async throws {
            #expect(try await nodes[0].status.members[1].link == (overTCP ? .tcp : .sharedMemory))
            // The last member has no participant.
            try await each(of: nodes) { try await $0.collectives() }
            let teams = try await each(of: Array(nodes.prefix(3))) { try await $0.team("team", size: 3) }
            #expect(teams[0].participants.map(\.name) == ["a", "b", "c"])
            for count in [0, 2, 300_001] { try await checkAllOperations(in: teams, count: count) }
        }
        guard overTCP else { return try await withCluster(of: 4, check) }
        try await withTestCluster(of: 4) { cluster in try await check(cluster.names.map { try cluster[$0] }) }
    }

    @Test("A participant with foreign memory and one with an array can be in one team, unless the rows have a shape")
    func buffers() async throws {
        try await withCluster(of: 2) { nodes in
            let teams = try await each(of: nodes) { try await $0.team("team", size: 2) }
            let memory = UnsafeMutableBufferPointer<Int32>.allocate(capacity: 4)
            defer { memory.deallocate() }
            memory.initialize(repeating: 1)
            async let sum = teams[0].allReduce([1, 2, 3, 4] as [Int32], .sum)
            try await teams[1].allReduce(
                inPlace: ElementBuffer(borrowing: memory.baseAddress, of: .int32, shape: [4]), .sum)
            #expect(try await [sum.value, Array(memory)] == [[2, 3, 4, 5], [2, 3, 4, 5]])

            let square = try ElementBuffer(borrowing: memory.baseAddress, of: .int32, shape: [2, 2])
            async let refusal = error { try await teams[0].allReduce([1, 2, 3, 4] as [Int32], .sum) }
            #expect(
                await error { try await teams[1].allReduce(inPlace: square, .sum) }?.message.contains("(…, 2)") == true)
            #expect(await refusal?.code == .mismatch)
            #expect(throws: CollectiveError.self) {
                try ElementBuffer(borrowing: memory.baseAddress, of: .int32, shape: [.max, 3])
            }
        }
    }

    @Test("Clients take part with members, also with large inputs")
    func clients() async throws {
        try await withCluster(of: 3) { nodes in
            try await each(of: nodes) { try await $0.collectives() }
            let clients = [try await connect(to: nodes[0], as: "x"), try await connect(to: nodes[0], as: "y")]
            async let ofMember = nodes[1].team("team", size: 3)
            let teams = try await each(of: clients) { try await $0.team("team", size: 3) } + [ofMember]
            for count in [0, 2, 200_001] { try await checkAllOperations(in: teams, count: count) }
            await clients[0].close()
            let left = try await each(of: Array(teams[1...])) { try await $0.allReduce([6], .average) }
            #expect(left.allSatisfy { $0.value == [6] && $0.contributors.count == 2 })
            await clients[1].close()
        }
    }

    @Test(
        "After a death the survivors get their own average, or all get one error", arguments: [2, 100_000],
        [false, true])
    func death(count: Int, fails: Bool) async throws {
        try await withTestCluster(of: 4) { cluster in
            var options = Team.Options()
            options.onLoss = fails ? .fail : .continue
            let teams = try await each(of: cluster.names) { [options] in
                try await cluster[$0].team("team", size: 4, options: options)
            }
            let survivors = [teams[0], teams[2], teams[3]]
            async let outcomes = each(of: [0, 2, 3]) { rank in
                var values = input(rank, count: count)
                if fails {
                    let lost = await error { try await teams[rank].allReduce(inPlace: &values, .average) }
                    #expect(lost?.code == .participantLost && lost?.message.contains("\"\(teams[1].me)\"") == true)
                    #expect(values == input(rank, count: count))
                }
                return try await teams[rank].allReduce(values, .average)
            }
            try await cluster.crash([cluster.names[1]])
            let average = sum(of: [0, 2, 3], count: count).map { $0 / 3 }
            #expect(try await outcomes.allSatisfy { $0.value == average && $0.contributors == survivors.map(\.me) })
        }
    }

    @Test("Participants that disagree get the same error, which names the difference, and the team goes on")
    func mismatch() async throws {
        try await withCluster(of: 3) { nodes in
            let teams = try await each(of: nodes) { try await $0.team("team", size: 3) }
            let cases: [(String, @Sendable (Team) async throws -> any Sendable)] = [
                ("operation: \"a\" has allReduce, and \"c\" has barrier", { try await $0.barrier() }),
                ("element type: \"a\" has float32, and \"c\" has float64", { try await $0.allReduce([1.0], .sum) }),
                ("reduction: \"a\" has sum, and \"c\" has maximum", { try await $0.allReduce([1 as Float], .maximum) }),
                (
                    "count: \"a\" has 1, and \"c\" has 200000",
                    { try await $0.allReduce(input(0, count: 200_000), .sum) }
                ),
            ]
            for (text, odd) in cases {
                let errors = try await each(of: teams) { team in
                    await error { team.rank == 2 ? try await odd(team) : try await team.allReduce([1 as Float], .sum) }
                }
                #expect(
                    Set(errors).count == 1 && errors[0]?.code == .mismatch && errors[0]?.message.contains(text) == true,
                    "\(errors)")
            }
            #expect(
                try await each(of: teams) { team in await error { try await team.allToAll([[1]]) }?.code } == [
                    .mismatch, .mismatch, .mismatch,
                ])
            #expect(try await each(of: teams) { try await $0.allReduce([1], .sum).value } == [[3], [3], [3]])
        }
    }

    @Test(
        "A participant that does not come is removed after the timeout, and joins again as a newcomer with the others' state"
    )
    func lateAndNewcomer() async throws {
        try await withCluster(of: 3) { nodes in
            var options = Team.Options()
            options.timeout = .seconds(2)
            let teams = try await each(of: nodes) { [options] in try await $0.team("team", size: 3, options: options) }
            let others = Array(teams[1...])
            #expect(try await each(of: others) { try await $0.barrier().count } == [2, 2])
            #expect(await error { try await teams[0].barrier() }?.code == .removed)
            let lostRoot = try await each(of: others) { team in
                await error { try await team.broadcast([1], from: teams[0].me) }?.code
            }
            #expect(lostRoot == [.participantLost, .participantLost])

            let state = input(1, count: 200_000)
            async let admitted = each(of: others) { team in
                while team.participants.count < 3 { #expect(try await team.synchronize(state).count == state.count) }
                return try await team.allReduce([1], .sum).value
            }
            let newcomer = try await nodes[0].team("team", size: 3)
            #expect(await error { try await newcomer.barrier() }?.code == .invalid)
            #expect(try await newcomer.synchronize([Float]()) == state)
            #expect(try await newcomer.allReduce([1], .sum).contributors.map(\.name) == ["b", "c", "a"])
            #expect(try await admitted == [[3], [3]])
        }
    }

    @Test(
        "A state above the limit on values reaches a newcomer, and neither a bad state nor a large input costs a participant its place"
    )
    func largeAndBad() async throws {
        struct Unencodable: Codable {
            func encode(to encoder: any Encoder) throws { throw CancellationError() }
        }
        try await withCluster(of: 3, configure: { $0.valueLimitBytes = 1 << 20 }) { nodes in
            try await each(of: nodes) { try await $0.collectives() }
            let teams = try await each(of: Array(nodes.prefix(2))) { try await $0.team("team", size: 2) }
            let codes = try await each(of: teams) { team in
                await error { try await team.broadcast([UInt8](repeating: 1, count: 1 << 20), from: teams[0].me) }?.code
            }
            #expect(codes == [.inputTooLarge, .inputTooLarge])
            func admit<State: Codable & Sendable>(with state: State, _ body: (Team) async throws -> Void) async throws {
                async let admitted = each(of: teams) { team in
                    repeat { _ = try await team.synchronize(state) } while team.participants.count < 3
                    return try await team.barrier().count
                }
                let newcomer = try await nodes[2].team("team", size: 2)
                try await body(newcomer)
                await newcomer.leave()
                #expect(try await admitted == [2, 2])
            }
            try await admit(with: Unencodable()) { team in
                #expect(await error { try await team.synchronize(Unencodable()) }?.code == .invalid)
            }
            let state = input(1, count: 700_000)
            try await admit(with: state) { team throws in #expect(try await team.synchronize([Float]()) == state) }
        }
    }

    @Test(
        "A newcomer with other options is refused alone, a team below its minimum fails, and a team can form anew with another size"
    )
    func options() async throws {
        try await withCluster(of: 2) { nodes in
            var options = Team.Options()
            options.minimumSize = 2
            let teams = try await each(of: nodes) { [options] in try await $0.team("team", size: 2, options: options) }
            #expect(await error { try await nodes[0].team("team", size: 2) }?.code == .mismatch)
            #expect(try await each(of: teams) { try await $0.barrier().count } == [2, 2])
            await teams[0].leave()
            async let next = nodes[0].team("team", size: 1, options: options)
            #expect(await error { try await teams[1].barrier() }?.code == .participantLost)
            await teams[1].leave()
            #expect(try await next.participants.map(\.name) == ["a"])
        }
    }

    @Test("A cancelled operation leaves the team, and bad arguments are refused")
    func cancelled() async throws {
        try await withCluster(of: 2) { nodes in
            let teams = try await each(of: nodes) { try await $0.team("team", size: 2) }
            let waiting = Task { try await teams[0].barrier() }
            waiting.cancel()
            await #expect(throws: CancellationError.self) { try await waiting.value }
            _ = try await teams[1].barrier()
            #expect(try await teams[1].barrier() == [teams[1].me])

            var options = Team.Options()
            options.timeout = .milliseconds(10)
            #expect(await error { try await nodes[0].team("other", size: 2, options: options) }?.code == .timedOut)
            #expect(await error { try await nodes[0].team("other", size: 0) }?.code == .invalid)
            #expect(await error { try await nodes[0].team("", size: 1) }?.code == .invalid)
        }
    }
}
