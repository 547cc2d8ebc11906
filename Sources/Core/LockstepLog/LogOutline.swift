/// The terms of a log and its end: enough to find the entries that two logs share.
package struct LogOutline: Sendable, Hashable, Codable {
    private struct Term: Sendable, Hashable, Codable {
        let number: UInt64
        /// The index of the last entry before the term.
        let start: UInt64
    }

    /// The most terms that are kept, so that an outline fits into a message.
    private static let termsMax = 256

    /// The latest terms, the oldest first.
    private var terms: [Term] = []
    package private(set) var end = LogPosition()

    /// Moves the end forward to the end of the log's next record, which may begin a term.
    mutating func extend(to position: LogPosition) {
        if position.term != end.term {
            terms.append(Term(number: position.term, start: end.index))
            terms = terms.suffix(Self.termsMax)
        }
        end = position
    }

    /// Moves the end back, and forgets the terms that have no entry up to the new end.
    mutating func truncate(to position: LogPosition) {
        terms.removeAll { $0.start >= position.index }
        end = position
    }

    /// Returns the number of entries that both logs begin with. A term has one order of entries.
    package func commonPrefix(with other: LogOutline) -> UInt64 {
        guard let shared = terms.last(where: other.terms.contains) else { return 0 }
        return min(end(of: shared), other.end(of: shared))
    }

    /// Returns true if this log is known to lack one of the first `count` entries of another log. An outline that has dropped
    /// its oldest terms cannot tell that of a log from before them.
    package func lacksAny(ofFirst count: UInt64, of other: LogOutline) -> Bool {
        if let oldest = terms.first, oldest.start > 0, other.end.term < oldest.number { return count > oldest.start }
        return count > commonPrefix(with: other)
    }

    /// Returns the index of a term's last entry.
    private func end(of term: Term) -> UInt64 { terms.first { $0.number > term.number }?.start ?? end.index }
}
