import Lockstep

/// One place in a team: a task of a member or of a client, from its joining until its leaving.
@Wire
public struct Participant: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The name under which the participant has joined. It need not be unique.
    public let name: String
    /// A random number that tells apart participants of one name.
    public let id: UInt64

    /// The name.
    public var description: String { name }
}

/// The result of a collective operation.
public struct Agreed<Value: Sendable>: Sendable {
    /// This participant's part of the result.
    public let value: Value
    /// The participants whose inputs the result has, in their order. Every participant gets the same list.
    public let contributors: [Participant]
}
