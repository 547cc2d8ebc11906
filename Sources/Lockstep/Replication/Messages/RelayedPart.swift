/// A part of a call between two groups, on its way to a member that sends in the target group.
///
/// The parts of a call travel one after the other. The reply to the last part is the outcome of the call.
@Wire
struct RelayedPart: Hashable, Sendable, Codable {
    /// The mesh's number for these messages.
    static let kind: UInt16 = 4
    /// The most bytes of a call in one part. The rest of a mesh message is room for the other fields.
    static let bytesMax = ControlLimit.payloadBytesMax - 2 * ControlLimit.sentenceBytesMax

    /// The number by which the caller recognizes the reply to this part.
    let question: UInt64
    /// A number that all parts of one attempt at a call share.
    let attempt: UInt64
    let target: GroupID
    /// The target's actor, as its schema spells it.
    let type: String
    /// The time that the caller waits, in nanoseconds.
    let patience: Int64
    /// The size of the whole call, in bytes.
    let callSize: Int
    /// The offset of ``payload`` in the call.
    let offset: Int
    let payload: [UInt8]
}

extension RelayedPart: ControlValue {
    var isValid: Bool {
        target.name.fitsName && type.fitsSentence && patience >= 0 && !payload.isEmpty && callSize >= payload.count
            && (0...callSize - payload.count).contains(offset)
    }
}
