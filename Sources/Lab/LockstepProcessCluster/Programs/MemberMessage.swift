/// A message from a member process to its parent, as one line of its log: a mark, a kind, and `name=value` words.
package protocol MemberMessage: Equatable {
    /// The first word. No line of a log begins like this.
    static var mark: String { get }

    /// Reads the fields of a kind; nil if there is no such kind.
    init?(_ kind: Substring, _ fields: inout MessageFields)

    /// The kind and the fields that follow the mark.
    var content: (kind: String, fields: [(String, UInt64)]) { get }
}

extension MemberMessage {
    /// Reads a line, if it is a message.
    package init?(_ line: String) {
        let words = line.split(separator: " ")
        guard words.count > 1, words[0] == Self.mark else { return nil }
        var fields = MessageFields(words.dropFirst(2))
        self.init(words[1], &fields)
        if fields.isIncomplete { return nil }
    }

    /// The message as one line.
    package var line: String {
        let (kind, fields) = content
        return "\(Self.mark) \(kind) " + fields.map { "\($0)=\($1)" }.joined(separator: " ")
    }
}
