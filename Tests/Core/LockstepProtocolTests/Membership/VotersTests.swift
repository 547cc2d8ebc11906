import LockstepFabric
import Testing

@testable import LockstepProtocol

@Suite("Counting over the voters")
struct VotersTests {
    private func voters(_ letters: String) -> [Voter] { letters.map { Voter(address: "\($0)") } }

    private func addresses(_ letters: String) -> Set<String> { Set(letters.map { "\($0)" }) }

    private let three = Voters(seeds: ["a", "b", "c"])

    @Test("A voter that is no member counts against a majority, whether or not it is dead")
    func absentVoters() {
        let members = voters("ab").enumerated().map { MemberRecord(peer: Peer($0), incarnation: 1, voter: $1) }
        let view = MembershipView(number: 1, members: members, voters: three)
        #expect(view.isMajority { _ in true })
        #expect(!view.isMajority(besides: PeerSet([Peer(1)])) { $0 == members[0] })
    }

    @Test("During a change a majority needs both sets")
    func jointMajority() {
        let changing = three.proposing(voters("abcd"))
        #expect(!changing.isMajority(addresses("ab")))
        #expect(changing.isMajority(addresses("abd")))
        #expect(!changing.established().isChanging)
    }

    @Test("Founders count by the latest established set, and by every set that was proposed since")
    func merging() throws {
        let added = three.proposing(voters("abcd"))
        let removed = three.proposing(voters("ab"))
        let rivals = try #require(Voters.merging([three, added, removed]))
        #expect(rivals.rosters.map(\.addresses) == [["a", "b", "c"], ["a", "b"], ["a", "b", "c", "d"]])
        let finished = try #require(Voters.merging([added, removed.established()]))
        #expect(finished.rosters.count == 2 && finished.latest.addresses == ["a", "b"])
        #expect(Voters.merging([three, added, added.established()]) == added.established())
    }

    @Test("Seeds may name the voters or a set that they have replaced, in any order")
    func seeds() {
        let changed = three.proposing(voters("abcd")).established()
        #expect(changed.accepts(seeds: ["c", "b", "a"]) && changed.accepts(seeds: ["a", "b", "c", "d"]))
        #expect(!changed.accepts(seeds: ["a", "b", "d"]))
    }

    @Test("A decision carries its voters, and a truncated decision never has other voters")
    func encoding() {
        var decision = Decision(
            survivors: PeerSet(), leavers: PeerSet(), holders: PeerSet(), dead: PeerSet(), time: 1, trims: [])
        let plain = decision.words.count
        let named = Voter(address: "host.example:7400", name: "d", directory: 9)
        decision.voters = three.proposing([named]).established().proposing(voters("ab"))
        #expect(Decision(words: decision.words) == decision)
        for count in plain + 1..<decision.words.count {
            #expect(Decision(words: Array(decision.words.prefix(count))) == nil)
        }
    }
}
