/// A bug that the simulator injects, to show that its checks notice. Each case is named after the rule that it breaks,
/// and its raw value is the argument of `lockstep-lab sim --byzantine --break`.
package enum ByzantineBug: String, Sendable, CaseIterable {
    /// No signature is checked.
    case signatures
    /// The certificates in a view-change message are not checked.
    case certificates
    /// A party votes for every proposal, and not only for the first.
    case onePrepare = "one-prepare"
    /// f + 1 prepares count as a quorum.
    case prepareQuorum = "prepare-quorum"
    /// f + 1 commits count as a quorum.
    case commitQuorum = "commit-quorum"
    /// A view-change message leaves out the prepared certificate.
    case reportPrepared = "report-prepared"
    /// f + 1 view-change messages begin a view.
    case newViewQuorum = "new-view-quorum"
    /// A party accepts another batch than the batch that a new view must propose again.
    case requiredBatch = "required-batch"
    /// A party accepts a proposal for a sequence number that an earlier view has decided.
    case floor
    /// The view-change timer never expires.
    case viewChange = "view-change"
    /// One party's wish changes the view.
    case wishQuorum = "wish-quorum"
    /// A party that is behind is not sent the decided batches.
    case catchUp = "catch-up"
    /// One signature makes a checkpoint stable.
    case checkpointQuorum = "checkpoint-quorum"
    /// A party votes for the requests of any client.
    case listedClients = "listed-clients"
    /// A request is executed each time that a batch has it.
    case runOnce = "run-once"
    /// A client accepts the reply of one party.
    case answerQuorum = "answer-quorum"
    /// A party forgets its votes when it restarts.
    case durableVotes = "durable-votes"
    /// Two of four parties lie.
    case oneLiar = "one-liar"
}
