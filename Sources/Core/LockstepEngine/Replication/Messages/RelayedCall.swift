/// A call of another group, or of a member without a replica, on its way to a member that sends in the target group.
@Wire
struct RelayedCall: Hashable, Sendable, Codable {
    /// The mesh's number for these messages.
    static let kind: UInt16 = 4

    /// The number by which the caller recognizes the reply.
    let question: UInt64
    let target: GroupID
    /// The target's actor, as its schema spells it; nil for any actor.
    let type: String?
    let payload: [UInt8]

    /// True if the payload has calls of another group.
    var isForwarded: Bool { payload.withUnsafeBytes { CallHeader($0)?.kind == .forwarded } }
}

extension RelayedCall: ControlValue {
    var isValid: Bool { target.name.fitsName && type?.fitsSentence != false && !payload.isEmpty }
}
