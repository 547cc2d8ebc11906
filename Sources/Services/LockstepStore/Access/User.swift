import LockstepShards

/// A user of `ACL SETUSER`.
@Wire
package struct User: Codable, Sendable {
    package var rights: Rights
    package var isEnabled = false
    package var needsPassword = true
    /// The SHA-256 of each password, in hexadecimal digits.
    package var passwords: [ByteString] = []

    /// Creates a user who may do nothing.
    package init(named name: ByteString) { rights = Rights(of: name) }

    package var name: ByteString { rights.user }
}
