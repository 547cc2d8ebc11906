import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepCoordination
@testable import LockstepEngine

@Suite("Locks of a member that is cut off", .timeLimit(.minutes(2)))
struct CutOffTests {
    /// No other member may get a silent member's hold before that member has given it up.
    @Test("A holder's closure is cancelled after its node's lease expires")
    func isGivenUpBeforeOthersHaveIt() async throws {
        try await withCoordinations(of: 1) { _, nodes in
            let scopes = Scopes(in: nil, holdTimeout: .milliseconds(50)) { [node = nodes[0]] in
                node.timeSinceLeaseExpired
            }
            let grant = Grant(ticket: Ticket(client: 1, number: 1), token: 1, exclusionCount: 0)
            let running = Task {
                await code {
                    try await scopes.run(grant, of: "x") { try await Task.sleep(for: .seconds(3600)) }
                }
            }
            // A node's lease expires when the node leaves.
            await nodes[0].leave()
            #expect(await running.value == .lost)
            #expect(nodes[0].timeSinceLeaseExpired >= .milliseconds(50))
        }
    }

    /// A stopped process does not see its lease expire, and finishes its closure when it resumes.
    @Test("A closure that returns after its hold expired throws `lost`")
    func expiredHoldThrowsLost() async throws {
        let time = Shared(Duration.zero)
        let scopes = Scopes(in: nil, holdTimeout: .seconds(3600)) { time.withLock { $0 } }
        let grant = Grant(ticket: Ticket(client: 1, number: 1), token: 1, exclusionCount: 0)
        #expect(try await scopes.run(grant, of: "x") { 5 } == 5)
        let failure = await code {
            try await scopes.run(grant, of: "x") { time.withLock { $0 = .seconds(3600) } }
        }
        #expect(failure == .lost)
    }

    /// The lease of the next incarnation is fresh, so it cannot reveal the loss.
    @Test("A closure whose lock was granted before an exclusion does not begin afterwards")
    func grantOfAFormerIncarnation() async throws {
        let scopes = Scopes(in: nil, holdTimeout: .seconds(3600)) { .zero }
        let grant = Grant(ticket: Ticket(client: 1, number: 1), token: 1, exclusionCount: scopes.exclusionCount)
        scopes.noteExclusion()
        #expect(
            await code { try await scopes.run(grant, of: "x") { try await Task.sleep(for: .seconds(3600)) } } == .lost)
    }

    /// Returns a view from which these former replicas are gone.
    private func view(without gone: [ClusterView.Member], areSilent: Bool) -> GroupView? {
        let change = ClusterView.Change(
            time: Timestamp(nanoseconds: 0), joined: [], left: [], failed: areSilent ? [] : gone,
            silent: areSilent ? gone : [])
        let view = ClusterView(number: 2, members: [], rank: 0, change: change)
        return GroupView(view, [], former: Set(gone.map(\.incarnation)))
    }

    @Test("A silent member keeps its lock for the grace period, and a dead member does not", arguments: [true, false])
    func isKeptForAWhileIfItsHolderMayNotKnow(isSilent: Bool) async throws {
        var options = Coordination.Options()
        options.grace = .seconds(2)
        try await withCoordinations(of: 1, options) { coordinations, nodes in
            let group = coordinations[0].coordinator.group
            _ = try await coordinations[0].lock("x").acquire()
            let change = try #require(view(without: nodes[0].membership.view.members, areSilent: isSilent))
            let holders = try await group.channel.onReplica { state in
                let replica = state as? ActorReplica<Coordinator>
                replica?.note(change)
                return replica?.actor.inIsolation { $0.occupancy(at: "lock/x").holders }
            }
            #expect(holders == (isSilent ? 1 : 0))
            try await nothingIsLeft(coordinations)
        }
    }

    /// A lock is lost after the grace period, although no member answers.
    @Test("A member without a majority loses its lock, and a new request times out")
    func endsWithoutTheOthers() async throws {
        var options = Coordination.Options()
        options.grace = .seconds(2)
        try await withCoordinations(of: 3, options, isOneHost: false) { coordinations, nodes in
            let held = await code {
                try await coordinations[0].lock("x").withLock { _ in
                    for node in nodes[1...] { await node.membership.leave(isAbrupt: true) }
                    try await Task.sleep(for: .seconds(3600))
                }
            }
            #expect(held == .lost)
            let asked = await code { _ = try await coordinations[0].lock("y").acquire(timeout: .milliseconds(100)) }
            #expect(asked == .timedOut)
        }
    }

    @Test("A grace period that is too short is rejected")
    func needsTimeToBeKept() async throws {
        try await withCluster(of: 1) { nodes in
            var options = Coordination.Options()
            options.grace = .milliseconds(1)
            let failure = await code { [options] in _ = try await nodes[0].coordination(options) }
            #expect(failure == .invalid)
            // Nothing is left of that.
            _ = try await nodes[0].lock("x").withLock { $0 }
        }
    }
}
