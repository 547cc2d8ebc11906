/// The session of a client with one group, wherever one speaks of it: ``UpdateContext/client``.
///
/// No other session has it: the group counts its versions, and the number tells apart groups of one name that lived one after
/// the other.
@Wire
public struct SessionKey: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The version of the group at which it was opened.
    let opened: UInt64
    /// The client's, random.
    let nonce: UInt64

    func precedes(_ other: SessionKey) -> Bool { (opened, nonce) < (other.opened, other.nonce) }

    /// The key as text, such as `812/3f2504e04f8941d3`.
    public var description: String { "\(opened)/\(String(nonce, radix: 16))" }
}
