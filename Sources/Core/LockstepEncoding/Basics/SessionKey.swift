/// The identity of a client's session with one group, as in ``UpdateContext/client``.
///
/// The key is unique: it holds the group's version at the opening, and a random number that tells apart groups of one
/// name that lived one after the other.
@Wire
public struct SessionKey: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The version of the group at which the session was opened.
    package let opened: UInt64
    /// A random number that the client chose.
    package let nonce: UInt64

    package init(opened: UInt64, nonce: UInt64) {
        self.opened = opened
        self.nonce = nonce
    }

    package func precedes(_ other: SessionKey) -> Bool { (opened, nonce) < (other.opened, other.nonce) }

    /// The key as text, such as `812/3f2504e04f8941d3`.
    public var description: String { "\(opened)/\(String(nonce, radix: 16))" }
}
