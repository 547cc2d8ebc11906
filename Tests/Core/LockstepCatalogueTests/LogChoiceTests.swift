import LockstepFabric
import LockstepLog
import LockstepProtocol
import Testing

@testable import Lockstep
@testable import LockstepEngine

@Suite("The log that a recovery chooses")
struct LogChoiceTests {
    /// Returns the members whose logs are loaded, if member 3 has a later release than members 1 and 2. Each member's incarnation is also
    /// the identity of its directory.
    private func chosen(after verdict: AuditVerdict?) -> Set<UInt64> {
        let members = (0..<3).map { rank in
            ClusterView.Member(
                name: "n\(rank)", rank: rank, incarnation: UInt64(rank + 1), processID: 1,
                traits: NodeTraits(.member, [:]),
                regionSize: 1 << 20, peer: Peer(rank))
        }
        let view = ClusterView(number: 1, members: members, rank: 0)
        let names = Dictionary(uniqueKeysWithValues: members.map { ($0.incarnation, $0.name) })
        let holders = HolderSet(id: HolderSet.ID(term: 1, view: 1), holders: names, voters: names, leases: [:])
        let vote = Vote(origin: 1, term: 1, sets: [holders], verdict: verdict)
        var end = LogPosition()
        end.term = 1
        end.index = 5
        var entry = DurableEntry()
        for member in members {
            let directory = DataDirectory(
                identity: member.incarnation, path: member.name, origin: 1, term: 1, expected: 3, shrinks: false,
                leaseTime: 1, lastSet: holders)
            entry.add(directory, of: member, in: view, at: nil)
        }
        for member in members {
            var offer = LogOffer(vote: vote, end: end, isDamaged: false, acceptsLoss: false)
            offer.level = member.rank == 2 ? 2 : 1
            entry.note(.offer(offer, term: entry.vote.term), of: member.incarnation)
        }
        return entry.chooseLog().best
    }

    @Test(
        "A recovery does without the log of a later release, unless the other logs are of replicas that were outvoted")
    func outvoted() {
        #expect(chosen(after: nil) == [1, 2])
        #expect(chosen(after: AuditVerdict(id: VerdictID(term: 1, view: 1), properties: ["sum"], kept: [3])) == [3])
    }
}
