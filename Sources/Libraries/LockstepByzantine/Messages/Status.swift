import Lockstep

/// A party's progress, from which the other parties see what it lacks.
@Wire
package struct Status: Sendable, Hashable, Codable {
    package var view: UInt64
    /// False while the party waits for the new-view message of its view.
    package var isActive: Bool
    /// The sequence number of the last batch that the party has executed.
    package var executed: UInt64
    /// True if the party has the proposal of its next batch.
    package var hasProposal: Bool
    /// The last checkpoint for which the party needs no more votes.
    package var stable: UInt64
    /// The last wish that the party knows of each party.
    package var wishes: [UInt64]
    /// A bit for each party against which the party has evidence.
    package var convicted: UInt64
    /// True if the party has run a batch since its last status, so that messages on their way may be all that it lacks.
    package var isMoving: Bool

    /// The number of batches by which a party may trail another party without having lost a message.
    private static var ordinaryLag: UInt64 { 2 }

    /// Returns the value of ``convicted`` for some parties.
    static func bits(of parties: some Sequence<Int>) -> UInt64 {
        parties.reduce(0) { bits, party in bits | (1 << UInt64(party)) }
    }

    func hasEvidence(against party: Int) -> Bool { convicted & (1 << UInt64(party)) != 0 }

    /// Returns true if the party is at most a few batches behind a sequence number.
    func isNearlyUpToDate(with sequence: UInt64) -> Bool { executed + Self.ordinaryLag >= sequence }

    /// The statement that the party signs for this status.
    package var statement: Statement {
        let flags = [isActive, hasProposal, isMoving].map { $0 ? UInt8(1) : 0 }
        return Statement(
            .status, view: view, sequence: executed,
            digest: Cryptography.hash([5] + flags, ([stable, convicted] + wishes).flatMap([UInt8].init(number:))))
    }
}
