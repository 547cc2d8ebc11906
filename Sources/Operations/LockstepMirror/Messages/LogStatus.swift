import Lockstep

/// The state of a durable group on one member.
@Wire
enum LogStatus: Codable, Sendable, Equatable {
    /// The member has every entry that has run anywhere. Its log ends at this index.
    case held(origin: UInt64, end: UInt64)
    /// The group runs without this member, or may run later.
    case expected
    /// Only data directories have the group, because the present release does not host it. The log of that history ends at
    /// the version.
    case dormant(origin: UInt64, version: UInt64)

    var isDormant: Bool { if case .dormant = self { true } else { false } }
}
