/// The means by which a handle waits for its actor and reads its changes. Groups and actors by key each have their own.
package protocol ActorFollower<Change>: Sendable {
    associatedtype Change: Sendable

    /// The name under which the actor is hosted.
    var actor: GroupID { get }
    /// The position of the actor's key; nil for a group.
    var key: UInt64? { get }
    /// The time limit of the handle's calls.
    var timeLimit: Duration { get }
    /// True once this member has left its cluster for good.
    var hasLeft: Bool { get }

    /// Runs a query that may wait at a replica. Returns the encoded result, and the encoded answer that has brought the result.
    func ask(_ query: InterceptedCall, _ mode: QueryMode, within timeout: Duration) async throws
        -> (result: [UInt8], answer: [UInt8])

    /// Returns the encoded ``QuerySnapshot`` of a query.
    func snapshot(of query: InterceptedCall) async throws -> [UInt8]

    /// Returns the changes that follow a cursor; with nil, those that are published after this method has returned.
    nonisolated(nonsending) func changes(after cursor: ChangeCursor?) async throws -> Changes<Change>
}

/// Carries an `ActorFollower` through the public interface of a handle.
@_documentation(visibility: internal)
public struct AnyActorFollower<Change: Sendable>: Sendable {
    let base: any ActorFollower<Change>

    package init(_ base: some ActorFollower<Change>) { self.base = base }
}

private struct GroupFollower<Replica: ReplicatedActor>: ActorFollower {
    let group: Group<Replica>

    var actor: GroupID { group.id }
    var key: UInt64? { nil }
    var timeLimit: Duration { group.timeout == .max ? group.usualTimeout : .nanoseconds(group.timeout) }
    var hasLeft: Bool { group.hasLeft }

    func ask(_ query: InterceptedCall, _ mode: QueryMode, within timeout: Duration) async throws
        -> (result: [UInt8], answer: [UInt8])
    {
        let answer = try await Replica.Handle(group).within(timeout).group.query(query.call, mode)
        return (result: answer, answer: answer)
    }

    func snapshot(of query: InterceptedCall) async throws -> [UInt8] { try await group.query(query.call, .snapshot) }

    nonisolated(nonsending) func changes(after cursor: ChangeCursor?) async throws -> Changes<Replica.Change> {
        guard case .client(let client) = group.way else {
            return if let cursor { group.changes(after: cursor) } else { group.changes }
        }
        // A client knows the group only up to its last answer, and a received handle may have no session yet.
        guard let cursor else { return group.changes(after: try await client.presentCursor(within: group.timeout)) }
        try await client.renewExpiredSession(within: group.timeout)
        return group.changes(after: cursor)
    }
}

extension ReplicatedHandle {
    /// The means to wait for the group and to read its changes.
    @_documentation(visibility: internal)
    public var lockstepFollower: AnyActorFollower<Replica.Change> {
        get throws {
            switch group.way {
            case .member, .client: AnyActorFollower(GroupFollower(group: group))
            case .past(_, let point): throw point.refusal(in: group.id)
            case .named(let binding): throw binding.failure
            }
        }
    }
}
