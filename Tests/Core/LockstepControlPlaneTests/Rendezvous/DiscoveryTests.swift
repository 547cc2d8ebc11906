import LockstepCluster
import LockstepProtocol
import Testing

@testable import LockstepControlPlane

@Suite("The voters of a founding, and the stages of a search")
struct DiscoveryTests {
    private func address(_ port: Int) -> NodeAddress { NodeAddress("10.0.0.1", port: port) }

    /// Returns the voters at some ports, which have the directories 1, 2 and so on.
    private func places(_ ports: [Int]) -> [Voter] {
        ports.enumerated().map { Voter(address: "\(address($1))", name: "n\($0 + 1)", directory: UInt64($0 + 1)) }
    }

    /// Returns the record of a cluster whose voters have been at each list of ports in turn.
    private func record(_ lists: [Int]...) -> Voters {
        let first = Voters(seeds: lists[0].map { "\(address($0))" }).naming(places(lists[0]))
        return lists.dropFirst().reduce(first) { $0.proposing(places($1)).established() }
    }

    private func hello(_ directory: UInt64, at port: Int, seeds: [Int], _ record: Voters?) -> RendezvousHello {
        var traits = NodeTraits()
        traits.directory = directory
        let node = MeshNode(
            name: "n\(directory)", incarnation: directory, process: 1, regionSize: 4096, traits: traits,
            address: address(port))
        return RendezvousHello(
            cluster: "c", expected: 3, node: node, seeds: seeds.map(address), recordedVoters: record)
    }

    private func serving(_ hello: RendezvousHello, _ voters: Voters) -> DiscoveryStage {
        let id = ClusterID(time: 1, gatherer: hello.node.id, attempt: 1)
        return .member(ClusterReport(id: id, view: 1, members: [hello.node], voters: voters))
    }

    @Test("A cluster moves back to addresses that were its voters before")
    func moveBack() {
        let record = record([1, 2, 3], [4, 5, 6])
        let nodes = [1, 2].map { hello(UInt64($0), at: $0, seeds: [1, 2, 3], record) }
        let voters = nodes[0].voters(with: [nodes[1]])
        #expect(voters.isMajority(of: nodes.map(\.node)) && voters.latest.addresses == nodes[0].seeds)
    }

    @Test("A move continues after a crash, with a node that has not recorded it")
    func interruptedMove() {
        let before = record([1, 2, 3])
        let begun = hello(1, at: 4, seeds: [4, 5, 6], before).voters(with: [hello(3, at: 6, seeds: [4, 5, 6], before)])
        let nodes = [hello(1, at: 4, seeds: [4, 5, 6], begun), hello(2, at: 5, seeds: [4, 5, 6], before)]
        #expect(nodes[0].voters(with: [nodes[1]]).isMajority(of: nodes.map(\.node)))
    }

    @Test("An accepted loss makes outdated seeds the voters only if the recorded voters are no majority")
    func acceptedLoss() {
        let record = record([1], [1, 2, 3])
        var first = hello(1, at: 1, seeds: [1], record)
        first.votes = [VoteSummary(group: "g", term: 1, view: 1, voterSets: [], acceptsLoss: true)]
        #expect(first.voters(with: [hello(2, at: 2, seeds: [1], record)]) == record)
        #expect(first.voters(with: []).latest.addresses == first.seeds)
    }

    @Test("A cluster of outdated seeds gives way to the cluster that has replaced them, and not the reverse")
    func outdatedCluster() {
        let outdated = record([1])
        let current = record([1], [1, 2, 3])
        let wiped = hello(1, at: 1, seeds: [1], nil)
        let other = hello(2, at: 2, seeds: [1], current)
        func departure(of own: RendezvousHello, _ mine: Voters, hearing peer: RendezvousHello, _ theirs: Voters)
            -> Discovery.Event?
        {
            var discovery = Discovery(own, period: 10, leaseTerm: 0, now: 0)
            discovery.enter(serving(own, mine))
            for time in 1...30 as ClosedRange<Int64> {
                discovery.hear(peer, Presence(number: 1, stage: serving(peer, theirs)), now: time)
                if let event = discovery.step(now: time, wallTime: time, connected: []) { return event }
            }
            return nil
        }
        #expect(departure(of: wiped, outdated, hearing: other, current) == .leave(.givesWay(to: ["n2"])))
        #expect(departure(of: other, current, hearing: wiped, outdated) == nil)
    }

    @Test("The founders wait for a survivor while it saves its state, and while it listens afterwards")
    func slowSurvivor() {
        let nodes = [1, 2, 3].map { hello(UInt64($0), at: $0, seeds: [1, 2, 3], record([1, 2, 3])) }
        var discovery = Discovery(nodes[0], period: 10, leaseTerm: 0, now: 0)
        let searching = DiscoveryStage.searching(isQuiet: true, canGather: true, present: [])
        for time in 1...1000 as ClosedRange<Int64> {
            discovery.hear(nodes[1], Presence(number: 1, stage: searching), now: time)
            discovery.hear(nodes[2], Presence(number: 1, stage: .saving), now: time)
            _ = discovery.step(now: time, wallTime: time, connected: [])
        }
        let listening = DiscoveryStage.searching(isQuiet: false, canGather: true, present: [])
        discovery.hear(nodes[2], Presence(number: 2, stage: listening), now: 1001)
        _ = discovery.step(now: 1001, wallTime: 1001, connected: [])
        #expect(discovery.stage.isSearching)
        discovery.hear(nodes[2], Presence(number: 3, stage: searching), now: 1002)
        _ = discovery.step(now: 1002, wallTime: 1002, connected: [])
        #expect(!discovery.stage.isSearching)
    }
}
