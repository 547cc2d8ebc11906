import Foundation
import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepFixtures

private enum Plain {
    @Replicated distributed actor Tally { distributed func add(_ count: Int) -> Int { count } }
}

private enum Scaled {
    @Replicated distributed actor Tally { distributed func add(_ count: Int, times: Int = 1) -> Int { count * times } }
}

private enum Shifted {
    @Replicated
    distributed actor Tally {
        distributed func add(_ count: Int, times: Int = 1, plus others: [Int] = []) -> Int {
            others.reduce(count * times, +)
        }

        @Direct distributed func stamp(at date: Date = .now, id: UUID = UUID()) {}

        @Direct distributed func wait(_ time: Duration = .seconds(1), by step: Double = -0.5, as name: String = "")
            -> Duration
        { time }
    }
}

private enum Doubled {
    @Replicated distributed actor Tally { distributed func add(_ count: Int, times: Int = 2) -> Int { count * times } }
}

private enum Required {
    @Replicated distributed actor Tally { distributed func add(_ count: Int, times: Int) -> Int { count * times } }
}

private enum Split {
    @Replicated
    distributed actor Tally {
        distributed func add(_ count: Int) -> Int { 0 }

        distributed func add(_ count: Int, times: Int = 1) -> Int { count * times }
    }
}

@Suite("Parameters with default values", .timeLimit(.minutes(1)))
struct DefaultValueTests {
    @Test("Members and clients of three releases call one method, as far as all members have its parameters")
    func threeReleases() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let scaled = try await nodes[0].host("tally") { Scaled.Tally(actorSystem: $0) }
        let shifted = try await nodes[1].host("tally") { Shifted.Tally(actorSystem: $0) }
        #expect(try await [scaled.add(3), shifted.add(3), shifted.add(3, times: 2)] == [3, 3, 6])
        #expect(await code { _ = try await shifted.add(3, plus: Array(0..<1000)) } == .methodUnavailable)
        let client = try await cluster.connect()
        #expect(try await client.group(Plain.Tally.self, "tally").add(4) == 4)
        await client.close()
        await leave(nodes)
    }

    @Test("A default that may differ between replicas always travels with its call")
    func changingDefaults() { #expect(Shifted.Tally.schema.methods.map(\.numbers.count) == [3, 1, 4]) }

    @Test(
        "A release that would run a call with another default is refused by members, and by a log that has such a call")
    func changedDefault() {
        let former = Scaled.Tally.schema
        for schema in [Doubled.Tally.schema, Split.Tally.schema, Required.Tally.schema] {
            #expect(schema.difference(from: former, here: "a", there: "b")?.contains("default") == true)
            #expect(schema.difference(fromDisk: former) == nil)
            let check = CallCheck(schema, after: [former])
            #expect(check.problem(ofCalling: ActorSchema.number(of: "add(_:)"), with: nil) != nil)
            #expect(check.problem(ofCalling: ActorSchema.number(of: "add(_:times:)"), with: nil) == nil)
        }
    }
}
