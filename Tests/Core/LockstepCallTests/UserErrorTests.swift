import Distributed
import LockstepCoreTesting
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

/// An error whose description exceeds every message between members, as that of an `EncodingError` with a large value does.
private struct LongError: Error, CustomStringConvertible {
    var description: String { "a long story " + String(repeating: "x", count: 100_000) }
}

/// A value that may fail to be encoded or decoded.
enum Porcelain: Int, Codable, Sendable {
    case sound, breaksWhenEncoded, breaksWhenDecoded

    init(from decoder: any Decoder) throws {
        guard try Int(from: decoder) == Self.sound.rawValue else { throw LongError() }
        self = .sound
    }

    func encode(to encoder: any Encoder) throws {
        guard self != .breaksWhenEncoded else { throw LongError() }
        try rawValue.encode(to: encoder)
    }
}

@Replicated
distributed actor Pottery {
    private var piece = Porcelain.sound
    private var made = 0

    distributed func keep(_ kind: Int) { piece = Porcelain(rawValue: kind) ?? .sound }

    distributed func makeBroken() -> Porcelain {
        made += 1
        return .breaksWhenEncoded
    }

    distributed func makeClay(_ count: Int) -> [UInt8] { Array(repeating: 1, count: count) }

    @Query
    distributed func madeCount() -> Int { made }
}

/// Calls the pottery, and has no use for results.
@Replicated
distributed actor PotteryPatron {
    private var failures: [String] = []

    distributed func order() { call(Pottery.Handle(named: "pottery")).makeBroken() }

    func effectFailed(_ failure: EffectFailure) { failures.append(failure.reason) }

    @Query
    distributed func allFailures() -> [String] { failures }
}

/// Calls the pottery, and keeps the sizes of the results.
@Replicated
distributed actor ClayBuyer: ResultAware {
    private var sizes: [Int?] = []

    distributed func order(_ counts: [Int]) {
        for count in counts { call(Pottery.Handle(named: "pottery")).makeClay(count) }
    }

    func effectSucceeded(_ result: EffectResult) { sizes.append(try? result.value(as: [UInt8].self).count) }

    @Query
    distributed func allSizes() -> [Int?] { sizes }
}

@Suite("Errors and results of the user's code on their way between members", .timeLimit(.minutes(1)))
struct UserErrorTests {
    @Test(
        "The members learn why a state cannot be transferred, however long the error is",
        arguments: [Porcelain.breaksWhenEncoded.rawValue, Porcelain.breaksWhenDecoded.rawValue])
    func longErrorOfState(kind: Int) async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let potteries = try await hostEverywhere("pottery", on: nodes) { Pottery(actorSystem: $0) }
        try await potteries[0].keep(kind)
        let late = try await cluster.join("late")
        let pottery = try await late.host("pottery") { Pottery(actorSystem: $0) }
        let error = await #expect(throws: LockstepError.self) { try await pottery.keep(kind) }
        #expect(error?.message.contains("a long story") == true)
        try await cluster.log.wait(for: "a member cannot take the state", "a long story")
        try await potteries[1].keep(kind)
        await leave(nodes + [late])
    }

    @Test("A caller learns why a placement function has failed, however long the error is")
    func longErrorOfPlacement() async throws {
        try await withCluster(of: 1) { configuration in
            configuration.callTimeout = .seconds(3)
        } _: { nodes in
            let placement = ReplicaPlacement.custom("mine") { _ in throw LongError() }
            let pottery = try await nodes[0].host("pottery", placement: placement) { Pottery(actorSystem: $0) }
            let error = await #expect(throws: LockstepError.self) { try await pottery.keep(0) }
            #expect(error?.message.contains("a long story") == true)
        }
    }

    @Test("A call of another group has not failed if its unwanted result cannot be encoded")
    func unwantedResult() async throws {
        try await withCluster(of: 1) { nodes in
            let pottery = try await nodes[0].host("pottery") { Pottery(actorSystem: $0) }
            let patron = try await nodes[0].host("patron") { PotteryPatron(actorSystem: $0) }
            try await patron.order()
            while try await patron.group.status().outbox > 0 { try await Task.sleep(for: .milliseconds(1)) }
            #expect(try await pottery.madeCount() == 1)
            #expect(try await patron.allFailures() == [])
        }
    }

    @Test("Relayed calls get their results, even if these exceed `valueLimitBytes` together")
    func largeResults() async throws {
        try await withCluster(of: 2) { configuration in
            configuration.valueLimitBytes = 1 << 16
        } _: { nodes in
            // The first node performs the buyer's effects, and has to relay them through the second node.
            var silent = GroupOptions()
            silent.sends = false
            _ = try await nodes[0].host("pottery", options: silent) { Pottery(actorSystem: $0) }
            _ = try await nodes[1].host("pottery") { Pottery(actorSystem: $0) }
            let buyer = try await nodes[0].host("buyer") { ClayBuyer(actorSystem: $0) }
            _ = try await nodes[1].host("buyer", options: silent) { ClayBuyer(actorSystem: $0) }
            try await buyer.order([40_000, 40_000, 1])
            while try await buyer.group.status().outbox > 0 { try await Task.sleep(for: .milliseconds(1)) }
            #expect(try await buyer.allSizes() == [40_000, 40_000, 1])
        }
    }

    @Test("A handle reports why its actor could not be made again after a rejoin")
    func errorAfterRejoining() async throws {
        struct NoClay: Error {}
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let exclusions = Count()
        let potteries = try await hostEverywhere("pottery", on: nodes) { system -> Pottery in
            guard exclusions.value == 0 else { throw NoClay() }
            return Pottery(actorSystem: system)
        }
        try await potteries[1].keep(0)
        exclusions.raise()
        await nodes[1].membership.depart(because: .excluded(view: 0))
        try await cluster.log.wait(for: "not hosted any more")
        let error = await #expect(throws: LockstepError.self) { try await potteries[1].keep(0) }
        #expect(error?.code == .groupNotHosted)
        #expect(error?.cause is NoClay)
        await leave(nodes)
    }
}
