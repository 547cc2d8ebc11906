import LockstepProtocol
import LockstepSimulation
import Testing

/// Node 0 is the canary of five hosts, and something happens to it at each step of an update.
@Suite("Canaries across hosts")
struct AnnouncementTests {
    private static let rules = ["clear", "echo"]

    private func scenarios(caller: Int, _ events: ClusterScenario.Event...) -> [ClusterScenario] {
        stride(from: 10_300, to: 10_420, by: 12).map { (time: Int64) in
            var scenario = ClusterScenario(
                founders: 5,
                events: [.init(10_000, .updates(node: caller, group: 0, count: 20))] + events.map { .init(time, $0) })
            scenario.usesCanary = true
            return scenario
        }
    }

    @Test("A canary cut off with one other member loses no result", arguments: [0, 1])
    func cutOff(caller: Int) throws {
        let scenarios = scenarios(
            caller: caller, .cut(from: [0, 1], to: [2, 3, 4], duration: 20_000),
            .cut(from: [2, 3, 4], to: [0, 1], duration: 20_000))
        for scenario in scenarios { #expect(ClusterSimulation(scenario).run().violation == nil) }
        let rules = try #require(Rules.without(Self.rules[caller]))
        #expect(scenarios.contains { ClusterSimulation($0, rules: rules).run().violation != nil })
    }

    @Test("A view change that keeps the canary refuses no call")
    func stays() {
        for scenario in scenarios(caller: 1, .leave(node: 4)) {
            let result = ClusterSimulation(scenario).run()
            #expect(result.violation == nil && result.viewCount > 1 && result.counts["refused"] == 0)
        }
    }
}
