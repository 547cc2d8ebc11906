import Testing

@testable import LockstepByzantine

@Suite("One party, step by step")
final class AgreementTests {
    private var all: TestCommittee
    private var party: Agreement
    private let context: PartyContext

    init() throws {
        all = try TestCommittee()
        all.parameters.checkpointInterval = 1
        party = try Agreement(Ledger())
        context = all.context(1)
    }

    private func step(_ messages: [Message], ticks: Bool = false) throws {
        try party.step(messages, ticks: ticks, context)
        try party.checkInvariants(context)
    }

    @Test("The invariants notice a commit without its prepared certificate, and a log that cannot restore the machine")
    func brokenInvariants() throws {
        let first = [all.request(1, of: 0)]
        let prepare = Statement(.prepare, sequence: 1, digest: first.digest)
        try step([.proposal(all.proposal(first), first), all.vote(prepare, by: 0), all.vote(prepare, by: 2)])
        var broken = party
        broken.prepared = nil
        #expect(throws: Agreement.BrokenInvariant(description: "The party's commit has a prepared certificate.")) {
            try broken.checkInvariants(self.context)
        }

        let firstCheckpoint = party.latestCheckpoint
        try step([all.decision(1, first)])
        broken = party
        broken.latestCheckpoint = firstCheckpoint
        broken.log = []
        let invariant = "The latest checkpoint and the log can restore the machine."
        #expect(throws: Agreement.BrokenInvariant(description: invariant)) { try broken.checkInvariants(self.context) }
    }

    @Test("A leader that orders only the oldest request at each tick is not wanted")
    func slowLeader() throws {
        let requests = (0..<30).map { all.request(1, of: $0) }
        try step(requests.map(Message.request))
        for (sequence, request) in zip(1..., requests) {
            try step([all.decision(UInt64(sequence), [request])], ticks: true)
        }
        #expect(party.wishedView(of: 1) == 1)
    }

    @Test("A client that always has a newer request deposes no leader")
    func hastyClient() throws {
        for number: UInt64 in 1...50 {
            try step(
                [.request(all.request(number + 1, of: 0)), all.decision(number, [all.request(number, of: 0)])],
                ticks: true)
        }
        #expect(party.wishedView(of: 1) == 0)
    }

    @Test("A batch with an unlisted client is prepared once an honest party has prepared it")
    func unlistedClient() throws {
        let batch = [all.request(1, of: 0)]
        let prepare = Statement(.prepare, sequence: 1, digest: batch.digest)
        try step([.unlistedProposal(all.proposal(batch), batch), all.vote(prepare, by: 0)])
        #expect(party.ownVote(.prepare, context) == nil)
        try step([all.vote(prepare, by: 2)])
        #expect(party.ownVote(.commit, context) != nil)
    }

    @Test("A request that its client no longer sends does not outlive a view")
    func removedClient() throws {
        try step([.request(all.request(1, of: 0))] + [2, 3].map { all.vote(Statement(.wish, view: 1), by: $0) })
        #expect(party.view == 1 && party.pendingRequests.isEmpty)
    }

    @Test("A proposal for a later view hides no lie of the present view")
    func hiddenLie() throws {
        for (client, view) in [4000, 0, 0].enumerated() {
            let batch = [all.request(1, of: client)]
            try step([.proposal(all.proposal(batch, in: UInt64(view)), batch)])
        }
        #expect(party.evidence[0] != nil)
    }

    @Test("A party notices that two others have another state, and convicts none that signs a checkpoint anew")
    func divergence() throws {
        try step([all.decision(1, [all.request(1, of: 0)])])
        try step([1, 2].map { all.vote(Statement(.checkpoint, sequence: 1, digest: [$0]), by: 0) })
        #expect(party.divergedAt == nil && party.evidence.isEmpty)
        try step([all.vote(Statement(.checkpoint, sequence: 1, digest: [1]), by: 2)])
        #expect(party.divergedAt == 1)
    }

    @Test("A party keeps its first state, and a large machine has few checkpoints")
    func largeMachine() throws {
        let first = Ledger(entries: [String(repeating: "x", count: 100_000)])
        party = try Agreement(first)
        var checkpoints: Set<UInt64> = []
        for number: UInt64 in 1...40 {
            try step([all.decision(number, [all.request(number, of: 0)])])
            checkpoints.insert(party.latestCheckpoint.sequence)
        }
        #expect(checkpoints == [0, 15, 29] && context.executor.machine as? Ledger == first)
    }

    @Test("A lone wish is repeated only until the other party has it")
    func loneWish() throws {
        party.broadcastVote(Statement(.wish, view: 1), context)
        var other = try Agreement(Ledger())
        var counts = [Int]()
        for _ in 0..<2 {
            guard case .status(_, let status) = other.status(after: 0, all.context(2)) else { break }
            let retransmitted = party.retransmissions(to: 2, with: status, context)
            let otherContext = all.context(2)
            try other.step(retransmitted, ticks: false, otherContext)
            try other.checkInvariants(otherContext)
            counts.append(retransmitted.count)
        }
        #expect(counts == [1, 0])
    }

    @Test("A liar that feeds a party one batch at a time does not keep the others from helping it")
    func dripFeeding() throws {
        guard case .status(_, var status) = party.status(after: 0, context) else { throw CancellationError() }
        var pacer = RetransmissionPacer(turn: 1)
        let first = (1...100).first { tick in
            status.executed += 1
            return pacer.allowsLarge(for: status, behind: 1000, at: Int64(tick) * 100_000_000)
        }
        #expect(first == 37)
    }

    @Test("A request is passed on although the leader proposes an earlier request of its client")
    func requestHiddenFromLeader() throws {
        let hidden = Message.request(all.request(1000, of: 0))
        let batch = [all.request(1, of: 0)]
        try step([hidden, .proposal(all.proposal(batch), batch)])
        for _ in 0..<10 { try step([], ticks: true) }
        #expect(context.outbox.contains { $0.message == hidden })
    }

    @Test("A party that makes no progress for a minute gets a large retransmission six times")
    func repairPace() throws {
        guard case .status(_, let status) = party.status(after: 0, context) else { throw CancellationError() }
        var pacer = RetransmissionPacer(turn: 0)
        var count = 0
        for now in stride(from: Int64(0), to: 65_000_000_000, by: 100_000_000)
        where pacer.allowsLarge(for: status, behind: 1000, at: now) {
            pacer.noteSent(bytes: 1 << 20, at: now)
            count += 1
        }
        #expect(count == 6)
    }
}
