/// The identity of an entry. An index alone is not unique: a later term reuses the index of a void entry.
package struct LogEntryID: Sendable, Hashable, Codable {
    package let term: UInt64
    package let index: UInt64

    package init(term: UInt64, index: UInt64) {
        self.term = term
        self.index = index
    }

    package init(before position: LogPosition) { self.init(term: position.term, index: position.index) }
}
