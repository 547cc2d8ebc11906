import LockstepFabric

/// The name of a group: one replicated actor, with a copy on every member that its placement chooses.
@Wire
public struct GroupID: Hashable, Sendable, Codable, ExpressibleByStringLiteral, CustomStringConvertible {
    /// 1 to 128 bytes of UTF-8, not beginning with `lockstep.`.
    public let name: String

    /// Names a group.
    public init(_ name: String) { self.name = name }

    /// Names a group.
    public init(stringLiteral name: String) { self.name = name }

    /// The name.
    public var description: String { name }

    /// The FNV-1a hash of the name, equal on all members.
    var stableHash: UInt64 { FNV1a.hash64(name.utf8) }

    /// The partition of the group's messages where ``GroupOptions/poller`` is nil, equal on all members.
    package var partition: Int { Int((stableHash >> 32 ^ stableHash) % UInt64(PollerPartition.count)) }

    package func check() throws(LockstepError) {
        guard !name.hasPrefix("lockstep.") else {
            throw LockstepError(
                .invalidConfiguration,
                "The group name \"\(name)\" has the reserved prefix \"lockstep.\". Choose another name."
            )
        }
        // A mirror marks the logs that it is still loading with this prefix.
        guard name.utf8.first != UInt8(ascii: "\n") else {
            throw LockstepError(.invalidConfiguration, "A group's name begins with a line break. Choose another name.")
        }
        guard (1...128).contains(name.utf8.count) else {
            throw LockstepError(
                .invalidConfiguration,
                "A group's name must have 1 to 128 bytes, and \"\(name)\" has \(name.utf8.count)."
            )
        }
    }
}
