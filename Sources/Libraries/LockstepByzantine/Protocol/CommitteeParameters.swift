/// The keys, the quorum sizes and the limits that all parties and clients of a committee share.
package struct CommitteeParameters: Sendable {
    /// The size of the largest encoded request or reply. Any request must fit into a batch.
    static let bodyBytesMax = 256 << 10
    /// The size of the largest batch. A batch with its certificate must fit into one frame between parties.
    static let batchBytesMax = 1 << 20
    /// The most requests in a batch, which bounds the signatures that one proposal makes a party check.
    static let batchCountMax = 1024
    /// The ticks into which a party divides its `leaderTimeout`. At the least timeout of 2 seconds, a tick is 100 ms.
    static let defaultViewChangeTimeoutTicks = 20

    /// The public keys of the parties, by index.
    let keys: [[UInt8]]
    /// The public keys of the clients that this party lists.
    package var clients: Set<[UInt8]>
    /// The hash of the committee's name and keys, with which every signed text begins.
    let domain: Digest
    /// The number of parties that may be faulty: the paper's f.
    let tolerance: Int
    package var verify = Cryptography.verify
    /// The rule that the simulator has taken out; always nil in a running party.
    package var injectedBug: ByzantineBug?
    /// The least number of batches from one checkpoint to the next.
    package var checkpointInterval: UInt64 = 64
    /// The number of sequence numbers after the last executed batch for which a party keeps messages. The bound keeps a
    /// faulty party from filling the memory.
    package var window: UInt64 = 32
    /// The ticks for which a party waits for its oldest requests before it wishes for another leader.
    package var viewChangeTimeoutTicks = defaultViewChangeTimeoutTicks

    package init(_ committee: Committee) {
        keys = committee.parties.map(\.key.bytes)
        clients = Set(committee.clients.map(\.bytes))
        tolerance = committee.tolerance
        domain = Cryptography.hash(
            Array("lockstep-byzantine-1".utf8) + [UInt8(clamping: keys.count)] + keys.joined(),
            Array(committee.name.utf8))
    }

    /// The indices of all parties.
    var parties: Range<Int> { keys.indices }

    /// The least size at which any two sets of parties share an honest party: 2f + 1 of 3f + 1 parties.
    ///
    /// Two sets of q among n parties share at least 2q - n parties. That must be more than f, so q > (n + f) / 2.
    var quorum: Int { (keys.count + tolerance) / 2 + 1 }

    /// The least size at which a set of parties includes an honest party: f + 1.
    var weakQuorum: Int { tolerance + 1 }

    /// Returns the number of signatures that make a certificate for a kind of statement.
    package func threshold(of kind: Statement.Kind) -> Int {
        if let thresholdWithBug = thresholdWithInjectedBug(of: kind) { return thresholdWithBug }
        // All honest parties compute the same states and replies, so the signature of one honest party proves them.
        return kind == .checkpoint || kind == .result ? weakQuorum : quorum
    }

    private func thresholdWithInjectedBug(of kind: Statement.Kind) -> Int? {
        switch (injectedBug, kind) {
        case (.prepareQuorum, .prepare), (.commitQuorum, .commit), (.newViewQuorum, .viewChange): weakQuorum
        case (.checkpointQuorum, .checkpoint), (.answerQuorum, .result), (.wishQuorum, .wish): 1
        default: nil
        }
    }

    /// Returns the index of the party that leads a view. The parties take turns.
    package func leader(of view: UInt64) -> Int { Int(view % UInt64(keys.count)) }

    /// Returns the bytes that are signed for a statement.
    package func text(of statement: Statement) -> [UInt8] { domain + statement.bytes }
}
