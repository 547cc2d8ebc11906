import Testing

@testable import LockstepByzantine

/// The fields of a party's state, with the names and in the order that existing data directories have.
private struct StoredAgreement: Codable {
    let view: UInt64
    let newView: NewView?
    let executed: UInt64
    let proof: Certificate?
    let log: [Agreement.CertifiedBatch]
    let latest: Agreement.Checkpoint
    let stable: Agreement.Checkpoint?
    let divergence: UInt64?
    let prepared: Agreement.CertifiedBatch?
    let proposals: [UInt64: Agreement.Proposal]
    let ballots: VoteTable
    let reports: [Int: Agreement.ViewChangeWithBatch]
    let requiredBatch: Batch
    let pending: [SignedRequest]
    let awaited: [[UInt8]: UInt64]
    let waited: Int
    let fruitfulView: UInt64
    let evidence: [Int: Evidence]
}

@Suite("The stored state of a party")
struct StoredAgreementTests {
    @Test("A party's state is encoded as in existing data directories")
    func fieldNames() throws {
        let all = try TestCommittee()
        let batch = [all.request(1, of: 0)]
        var party = try Agreement(Ledger())
        try party.step([.request(all.request(1, of: 1)), all.decision(1, batch)], ticks: true, all.context(1))
        // A field without a value is not encoded, so each optional field gets a value.
        party.newView = NewView(all.proposal(batch), changes: [])
        party.stableCheckpoint = party.latestCheckpoint
        party.divergedAt = 7
        party.prepared = party.log.first

        let bytes = try WireWriter.bytes(of: party)
        let stored: StoredAgreement = try WireReader.value(in: bytes)
        #expect(try WireWriter.bytes(of: stored) == bytes)
    }
}
