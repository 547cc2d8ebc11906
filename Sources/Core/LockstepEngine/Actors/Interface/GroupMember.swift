/// A group at one member alone, for the code that ``Replicated(level:)`` generates.
///
/// ```swift
/// for member in inventory.group.members {
///     print(member.name, try await inventory.on(member).quantity(of: "bolt"))
/// }
/// ```
///
/// A failed call throws a ``LockstepError``. The method did not run if the code is ``LockstepError/Code/notReplica``
/// (the member has no replica in the present view), ``LockstepError/Code/notExecuted``, or another that says so. It may
/// have run if the code is ``LockstepError/Code/outcomeUnknown`` or ``LockstepError/Code/noAnswer``. The method's own
/// error arrives as ``LockstepError/Code/methodThrew``, with its description.
@_documentation(visibility: internal)
public struct GroupMember<Replica: ReplicatedActor>: Sendable {
    private let group: Group<Replica>
    /// The member that receives the calls.
    public let member: ClusterView.Member

    init(_ group: Group<Replica>, _ member: ClusterView.Member) {
        self.group = group
        self.member = member
    }

    /// Runs a query or a direct method at the member.
    ///
    /// A task that is cancelled before the call was sent gets `CancellationError`, as does one that waits for a query.
    ///
    /// - Throws: A ``LockstepError``, or `CancellationError`.
    public nonisolated(nonsending) func ask<Value: Codable & Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Value {
        try await group.ask(member, method, arguments) { try group.referenceScope.value(in: $0) }
    }

    /// Runs a query or a direct method without a result at the member.
    public nonisolated(nonsending) func ask(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws {
        try await group.ask(member, method, arguments) { _ in }
    }
}

extension Group {
    /// The replicas of the present view, in rank order; before the group is active, and in a client, the members of the
    /// cluster.
    public var members: [ClusterView.Member] {
        switch way {
        case .member(let channel): channel.current.members
        case .client(let client): client.members
        case .past(let present, _): Group(present, consistency).members
        case .named: []
        }
    }

    /// The group at one member alone. The handle's `on(_:)` wraps it with the methods of the actor.
    public func on(_ member: ClusterView.Member) -> GroupMember<Replica> { GroupMember(self, member) }

    /// The group at the next replica in rank order, wrapping around; nil if there is no other replica, and in a client.
    public var next: GroupMember<Replica>? { memberChannel?.next.map { GroupMember(self, $0) } }

    fileprivate nonisolated(nonsending) func ask<Value: Sendable>(
        _ member: ClusterView.Member, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void,
        decode: ([UInt8]) throws -> Value
    ) async throws -> Value {
        switch way {
        case .member(let channel):
            let answer = try await channel.current.ask(member, method, consistency, within: timeout, arguments)
            return try Answer(member, answer, decode: decode).value
        case .client(let client):
            return try decode(try await client.ask(member, method, consistency, within: timeout, arguments))
        case .past(_, let point): throw point.refusal(in: id)
        case .named(let binding): throw binding.failure
        }
    }
}
