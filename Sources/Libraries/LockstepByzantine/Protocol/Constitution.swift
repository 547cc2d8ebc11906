/// A rule that the simulator takes out, to see that its checks notice.
package enum ByzantineFlaw: String, Sendable, CaseIterable {
    case signatures, certificates
    case onePrepare = "one-prepare"
    case prepareQuorum = "prepare-quorum"
    case commitQuorum = "commit-quorum"
    case reportPrepared = "report-prepared"
    case newViewQuorum = "new-view-quorum"
    case requiredBatch = "required-batch"
    case floor
    case viewChange = "view-change"
    case wishQuorum = "wish-quorum"
    case catchUp = "catch-up"
    case checkpointQuorum = "checkpoint-quorum"
    case listedClients = "listed-clients"
    case runOnce = "run-once"
    case answerQuorum = "answer-quorum"
    /// A party forgets its votes when it restarts.
    case durableVotes = "durable-votes"
    /// Two of four parties lie.
    case oneLiar = "one-liar"
}

/// The facts that all parties and clients of a committee share.
package struct Constitution: Sendable {
    static let (bodyBytesMax, batchBytesMax, batchCountMax) = (256 << 10, 1 << 20, 1024)
    static let usualPatience = 20

    let keys: [[UInt8]]
    package var clients: Set<[UInt8]>
    /// The hash of the committee's name and keys, with which every signed text begins.
    let domain: Digest
    let tolerance: Int
    package var verify = Cryptography.verify
    package var flaw: ByzantineFlaw?
    /// The least number of batches from one checkpoint to the next, and the number of batches ahead for which a party keeps votes.
    package var checkpointInterval: UInt64 = 64
    package var window: UInt64 = 32
    /// The ticks for which a party waits for its oldest requests before it wants another leader. Each further view doubles them.
    package var patience = usualPatience

    package init(_ committee: Committee) {
        keys = committee.parties.map(\.key.bytes)
        clients = Set(committee.clients.map(\.bytes))
        tolerance = committee.tolerance
        domain = Cryptography.hash(
            Array("lockstep-byzantine-1".utf8) + [UInt8(clamping: keys.count)] + keys.joined(),
            Array(committee.name.utf8))
    }

    /// The size of a set of parties such that any two of these sets share an honest party.
    var quorum: Int { (keys.count + tolerance) / 2 + 1 }

    /// Returns the number of signatures that make a certificate of a kind of vote.
    package func threshold(of kind: Statement.Kind) -> Int {
        switch kind {
        case .prepare where flaw == .prepareQuorum, .commit where flaw == .commitQuorum,
            .viewChange where flaw == .newViewQuorum:
            tolerance + 1
        case .checkpoint where flaw == .checkpointQuorum, .result where flaw == .answerQuorum,
            .wish where flaw == .wishQuorum:
            1
        case .checkpoint, .result: tolerance + 1
        default: quorum
        }
    }

    package func leader(of view: UInt64) -> Int { Int(view % UInt64(keys.count)) }

    /// Returns the bytes that are signed for a statement.
    package func text(of statement: Statement) -> [UInt8] { domain + statement.bytes }
}
