/// The signed statements that a party has received or sent: the paper's message log, without the batches.
///
/// Each party has a fixed number of slots, so a faulty party cannot fill the memory. Proposals, prepares and commits
/// have a slot for each sequence number near the last executed batch. Every other kind has one slot. A slot keeps the
/// statement with the highest view, and within a view the statement with the highest sequence number.
struct VoteTable: Codable, Sendable {
    /// The row of the kinds that have one slot. No batch has this sequence number.
    private static let unnumberedRow: UInt64 = 0

    /// The slots by row and column. A row is a sequence number, and a column is a kind of statement with a party.
    private var statements: [UInt64: [Int: Signed]] = [:]

    private static func row(of kind: Statement.Kind, at sequence: UInt64) -> UInt64 {
        switch kind {
        case .proposal, .prepare, .commit: sequence
        default: unnumberedRow
        }
    }

    /// Returns a column's number. A party's index fits into the low byte, because a committee has at most 64 parties.
    private static func column(of kind: Statement.Kind, _ party: Int) -> Int { Int(kind.rawValue) << 8 | party }

    // MARK: - Reading

    /// The statement in one slot. The sequence number is ignored for a kind that has only one slot.
    subscript(kind: Statement.Kind, of party: Int, at sequence: UInt64) -> Signed? {
        statements[Self.row(of: kind, at: sequence)]?[Self.column(of: kind, party)]
    }

    /// Returns a party's latest statement of a kind that has one slot, such as a wish or a checkpoint.
    func latest(_ kind: Statement.Kind, of party: Int) -> Signed? { self[kind, of: party, at: Self.unnumberedRow] }

    /// Returns the statements that the parties have in the slots for a kind and a sequence number, in the parties' order.
    func all(_ kind: Statement.Kind, at sequence: UInt64, _ parameters: CommitteeParameters) -> [Signed] {
        parameters.parties.compactMap { self[kind, of: $0, at: sequence] }
    }

    /// Returns the known signatures of exactly this statement, at most one of each party.
    func signatures(of statement: Statement, _ parameters: CommitteeParameters) -> [Signed] {
        all(statement.kind, at: statement.sequence, parameters).filter { $0.statement == statement }
    }

    /// Returns a certificate for a statement; nil if too few parties have signed the statement.
    func certificate(for statement: Statement, _ parameters: CommitteeParameters) -> Certificate? {
        let votes = signatures(of: statement, parameters)
        let threshold = parameters.threshold(of: statement.kind)
        guard votes.count >= threshold else { return nil }
        return Certificate(statement, votes: Array(votes.prefix(threshold)))
    }

    // MARK: - Writing

    /// Puts a statement into its slot, unless the slot has a later statement or a contradicting statement.
    ///
    /// - Returns: The statement of the same party that `signed` contradicts; nil if there is none.
    mutating func add(_ signed: Signed, in view: UInt64, near lastExecuted: UInt64, within window: UInt64) -> Signed? {
        let statement = signed.statement
        let row = Self.row(of: statement.kind, at: statement.sequence)
        if row != Self.unnumberedRow {
            // The window reaches to both sides. `lastExecuted - window` would underflow in the first batches.
            let isTooOld = row + window <= lastExecuted
            let isTooFarAhead = row > lastExecuted + window
            guard !isTooOld, !isTooFarAhead else { return nil }
            // A vote of a later view would take the slot in which a lie of the current view shows. Its sender
            // retransmits the vote when this party has reached that view.
            guard statement.view <= view else { return nil }
        }
        if let former = self[statement.kind, of: signed.party, at: row] {
            if former.statement.contradicts(statement) { return former }
            let isLater = (statement.view, statement.sequence) > (former.statement.view, former.statement.sequence)
            guard isLater else { return nil }
        }
        statements[row, default: [:]][Self.column(of: statement.kind, signed.party)] = signed
        return nil
    }

    mutating func remove(_ kind: Statement.Kind, of party: Int, at sequence: UInt64) {
        statements[Self.row(of: kind, at: sequence)]?[Self.column(of: kind, party)] = nil
    }

    /// Forgets the statements about old batches. One window of them stays, because a contradiction may still arrive.
    mutating func forget(before lastExecuted: UInt64, within window: UInt64) {
        statements = statements.filter { row, _ in row == Self.unnumberedRow || row + window > lastExecuted }
    }
}
