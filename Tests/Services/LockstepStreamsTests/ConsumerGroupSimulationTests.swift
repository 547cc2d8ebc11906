import LockstepTesting
import Testing

@testable import LockstepStreams

@Suite("Consumer groups in a simulation")
struct ConsumerGroupSimulationTests {
    /// A client that takes one step of the protocol at a time. Its assignment is a list of partitions.
    private struct Client {
        enum State {
            case outside, joining(Int), assigning(Int), awaiting(Int)
            case consuming(Int, [UInt8])
        }

        var id = ""
        var state = State.outside

        func membership(_ generation: Int) -> ConsumerGroup.Membership {
            .init(group: "g", member: id, generation: generation)
        }

        mutating func step(in group: inout ConsumerGroup, at now: Int, unique: Int) {
            do {
                switch state {
                case .outside where id.isEmpty: id = ConsumerGroup.newID(for: "", "\(unique)", at: now)
                case .outside:
                    let member = ConsumerGroup.Member(
                        id: id, client: "", host: "", kind: "consumer", strategies: [.init("range", subscription: [])],
                        sessionTimeout: 1000,
                        rebalanceTimeout: 3000)
                    state = .joining(try group.join(member, at: now))
                case .joining(let least):
                    if let seen = try group.answer(to: membership(least)) { state = .assigning(seen.generation) }
                case .assigning(let generation):
                    let ids = group.members.map(\.id)
                    let shares = ids.indices.map { index in
                        (0..<6 as Range<UInt8>).filter { Int($0) % ids.count == index }
                    }
                    try group.sync(membership(generation), Dictionary(uniqueKeysWithValues: zip(ids, shares)), at: now)
                    state = .awaiting(generation)
                case .awaiting(let generation):
                    if let own = try group.assignment(of: membership(generation)) {
                        state = .consuming(generation, own)
                    }
                case .consuming(let generation, _):
                    try group.noteAlive(membership(generation), at: now)
                    if group.phase == .joining { state = .outside }
                }
            } catch {
                state = .outside
                id = error == .unknownMember ? "" : id
            }
        }
    }

    @Test("A rebalance goes on without an absent static member, which keeps its share and loses the lead")
    func absentStaticMember() throws {
        var group = ConsumerGroup()
        for name in ["absent", "new"] {
            var member = ConsumerGroup.Member(
                id: ConsumerGroup.newID(for: name, "", at: 0), client: "", host: "", kind: "consumer",
                strategies: [.init("range", subscription: [])], sessionTimeout: 60_000, rebalanceTimeout: 3000)
            member.instance = name
            _ = try group.join(member, at: 0)
        }
        group.expire(at: 3000) { _ in false }
        #expect(group.phase == .assigning && group.members.map(\.instance) == ["new", "absent"])
        #expect(group.checkInvariants() == [])
    }

    @Test(
        "No partition ever has two members that may commit, and after the faults each partition has one",
        arguments: 0..<10 as Range<UInt64>)
    func faults(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var group = ConsumerGroup()
        var clients = Array(repeating: Client(), count: 4)
        var now = 0
        var pausedUntil = clients.map { _ in 0 }
        var owned = [UInt8]()
        var violations: [String] = []
        for step in 0..<12_000 {
            let index = Int.random(in: clients.indices, using: &random)
            now += 10
            switch step < 10_000 ? Int.random(in: 0..<300, using: &random) : .max {
            case 0: clients[index] = Client()
            case 1: pausedUntil[index] = now + .random(in: 0..<5000, using: &random)
            // The connection breaks, and the client joins again with its ID.
            case 2, 3: clients[index].state = .outside
            // The group refuses a client that is no member, and nothing changes.
            case 4: try? group.leave(clients[index].id, at: now)
            default: if pausedUntil[index] <= now { clients[index].step(in: &group, at: now, unique: step) }
            }
            violations += group.checkInvariants()
            if !group.overdueMembers(at: now).isEmpty {
                group.expire(at: now)
                violations += group.checkInvariants()
            }
            owned = clients.flatMap { client -> [UInt8] in
                var copy = group
                guard case .consuming(let generation, let own) = client.state else { return [] }
                // An error means that the client may not commit.
                return (try? copy.allowCommit(by: client.membership(generation), in: [], at: now)) == nil ? [] : own
            }
            if Set(owned).count < owned.count {
                Issue.record("Two members may commit one of \(owned) at step \(step).")
            }
        }
        #expect(Set(violations) == [])
        #expect(owned.sorted() == [0, 1, 2, 3, 4, 5] && group.members.count == clients.count && group.generation > 20)
    }
}
