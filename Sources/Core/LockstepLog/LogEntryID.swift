/// The identity of an entry. An index alone is not unique: a later term reuses the index of a void entry.
package struct LogEntryID: Sendable, Hashable, Codable {
    package let term: UInt64
    package let index: UInt64
    /// The number of one call among the calls that the entry runs, from 1; 0 for the whole entry.
    package let call: UInt64

    package init(term: UInt64, index: UInt64, call: UInt64 = 0) {
        self.term = term
        self.index = index
        self.call = call
    }

    package init(before position: LogPosition) { self.init(term: position.term, index: position.index) }

    /// The entry with all its calls.
    package var whole: LogEntryID { LogEntryID(term: term, index: index) }
}
