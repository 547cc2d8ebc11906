/// The name and the rights of an issued key. The key is derived from them, so its holder cannot change them.
package struct Grant: Sendable, Hashable, LosslessStringConvertible {
    /// The roles below that of a member, which has the cluster key itself.
    package enum Role: String, Sendable, CaseIterable {
        /// Calls groups.
        case client
        /// Calls all groups, removes and admits nodes, and revokes credentials.
        case `operator`
    }

    /// The longest text of a grant. With the secret, it fits into a key file.
    package static let bytesMax = 900

    package let role: Role
    package let name: String
    /// The groups that a client may call; empty for all groups.
    package let groups: [String]

    /// Reads the role, the name and the groups, separated by spaces.
    package init?(_ text: String) {
        let words = text.split(separator: " ").map(String.init)
        guard text.utf8.count <= Self.bytesMax, words.count >= 2, let role = Role(rawValue: words[0]) else {
            return nil
        }
        self.role = role
        name = words[1]
        groups = Array(words.dropFirst(2))
    }

    package var description: String { ([role.rawValue, name] + groups).joined(separator: " ") }

    /// Returns true for a named group, and for its parts: "store" includes "store/0" and "store.watches".
    package func permits(_ group: String) -> Bool {
        groups.isEmpty
            || groups.contains { name in
                guard group.utf8.starts(with: name.utf8) else { return false }
                return group.utf8.dropFirst(name.utf8.count).first.map("/.".utf8.contains) ?? true
            }
    }
}
