import Lockstep

/// A message between two parties, or between a party and a client. `docs/internals/byzantine.md` has the rules.
@Wire
package enum Message: Sendable, Hashable, Codable {
    case request(SignedRequest)
    case answer(Answer)
    /// The paper's pre-prepare message: the leader gives a batch a sequence number.
    case proposal(Signed, Batch)
    /// A proposal with a client that the receiver does not list. It is never sent. The receiver's log keeps
    /// this verdict, because the list may have changed before a replay.
    case unlistedProposal(Signed, Batch)
    /// A prepare, a commit, a checkpoint or a wish. A prepare comes with the proposal that it accepts.
    case vote(Signed, proposal: Signed?)
    /// The batch is the one that the party has prepared.
    case viewChange(ViewChange, Batch)
    case newView(NewView)
    /// A batch with the commits that have decided it.
    case decision(Certificate, Batch)
    /// An encoded state with the votes that vouch for it.
    case checkpoint(Certificate, [UInt8])
    case evidence(Evidence)
    case status(Signed, Status)
}
