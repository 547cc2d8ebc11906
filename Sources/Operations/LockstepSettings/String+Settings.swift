extension StringProtocol {
    /// The text without the white space at its ends.
    var trimmed: String { String(drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed()) }

    /// The two sides of `NAME=VALUE`; nil without an equals sign.
    var assignment: (name: String, value: String)? {
        firstIndex(of: "=").map { (self[..<$0].trimmed, self[$0...].dropFirst().trimmed) }
    }
}

extension String {
    /// The text without one pair of quotes around it.
    var unquoted: String {
        count >= 2 && first == last && (first == "\"" || first == "'") ? String(dropFirst().dropLast()) : self
    }

    /// Returns the text behind a prefix; nil without the prefix, or if nothing follows.
    func after(_ prefix: String) -> String? {
        hasPrefix(prefix) && self != prefix ? String(dropFirst(prefix.count)) : nil
    }
}
