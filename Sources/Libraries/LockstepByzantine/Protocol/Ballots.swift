/// The statements that a party has heard. Each party has a fixed number of places, so a liar cannot fill the memory.
///
/// Proposals, prepares and commits have a place for each sequence number near the party's own. Every other kind has one place. A place
/// keeps the statement of the highest view.
struct Ballots: Codable, Sendable {
    /// The statements by their sequence numbers, which are 0 for the kinds with one place, and then by their kinds and parties.
    private var statements: [UInt64: [Int: Signed]] = [:]

    private static func row(of kind: Statement.Kind, at sequence: UInt64) -> UInt64 {
        [.proposal, .prepare, .commit].contains(kind) ? sequence : 0
    }

    private static func column(of kind: Statement.Kind, _ party: Int) -> Int { Int(kind.rawValue) << 8 | party }

    subscript(kind: Statement.Kind, of party: Int, at sequence: UInt64) -> Signed? {
        statements[Self.row(of: kind, at: sequence)]?[Self.column(of: kind, party)]
    }

    /// Records a statement, and returns the statement of the same party that it contradicts.
    ///
    /// A vote for a batch in a later view is left to the repair. It would take the place in which a lie of the present view shows.
    mutating func add(_ signed: Signed, in view: UInt64, near executed: UInt64, within window: UInt64) -> Signed? {
        let statement = signed.statement
        let row = Self.row(of: statement.kind, at: statement.sequence)
        guard row == 0 || row + window > executed && row <= executed + window && statement.view <= view else {
            return nil
        }
        if let former = self[statement.kind, of: signed.party, at: row] {
            if former.statement.contradicts(statement) { return former }
            guard (statement.view, statement.sequence) > (former.statement.view, former.statement.sequence) else {
                return nil
            }
        }
        statements[row, default: [:]][Self.column(of: statement.kind, signed.party)] = signed
        return nil
    }

    mutating func remove(_ kind: Statement.Kind, of party: Int, at sequence: UInt64) {
        statements[Self.row(of: kind, at: sequence)]?[Self.column(of: kind, party)] = nil
    }

    /// Forgets the old statements. The recent statements stay, because one that contradicts them may still come.
    mutating func forget(before executed: UInt64, within window: UInt64) {
        statements = statements.filter { $0.key == 0 || $0.key + window > executed }
    }

    /// Returns a certificate, if enough parties have signed a statement.
    func certificate(for statement: Statement, by rules: Constitution) -> Certificate? {
        let votes = rules.keys.indices.compactMap { self[statement.kind, of: $0, at: statement.sequence] }.filter {
            $0.statement == statement
        }
        let threshold = rules.threshold(of: statement.kind)
        return votes.count >= threshold ? Certificate(statement, votes: Array(votes.prefix(threshold))) : nil
    }
}
