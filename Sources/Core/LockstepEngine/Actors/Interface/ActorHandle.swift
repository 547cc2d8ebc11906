/// The value that names one actor, such as `scheduler` or `carts[id]`. It has the actor's methods, each of them `async throws`.
///
/// ```swift
/// let cart = carts[id]
/// try await cart.within(.seconds(1)).add(line)
/// try await cart.wait { try await $0.total() > 100 }
/// try await orders[number].place(from: cart)
/// ```
///
/// A handle can be an argument, a result or a variable of an actor. Only the actor's name and key are stored, and a decoded handle belongs to
/// the node or the client that has received it. An update cannot await a handle, so it writes `call(cart).add(line)`. See <doc:Handles>.
///
/// The handle of an actor without a key also has its ``Group`` as `group`, and the handle of an actor by key has its `key`.
public protocol ActorHandle: ActorNaming {
    /// The type of the actor.
    associatedtype Replica: ReplicatedActor

    /// The ID with which `resolve` returns a reference to the actor.
    var actorID: ActorID { get }

    /// Returns a handle whose calls have a time limit, in place of the `callTimeout` of the node or the client.
    ///
    /// An update that was sent and has no result by then throws ``LockstepError/Code/outcomeUnknown``: see ``outcome(of:)``.
    func within(_ timeout: Duration) -> Self

    /// Returns a handle whose queries are answered with the given consistency.
    func reading(_ consistency: Consistency) -> Self

    /// Returns a handle whose queries see the updates of a durable actor up to a time (``UpdateContext/now``), and no others.
    ///
    /// One time is consistent across durable actors, even if clocks differ, and an answer never changes.
    ///
    /// A query throws ``LockstepError/Code/historyUnavailable`` if the time is before the log (``GroupOptions/SnapshotPolicy/retention``). It throws
    /// ``LockstepError/Code/unsupported`` for an actor in memory, as do all calls but queries.
    func at(time: Timestamp) -> Self

    /// Returns the outcome of an update that has thrown ``LockstepError/Code/outcomeUnknown``, whichever member or client has made it.
    ///
    /// ```swift
    /// } catch let error as LockstepError {
    ///     guard let call = error.callID else { throw error }
    ///     if try await account.outcome(of: call) == .notExecuted { try await account.deposit(5) }
    /// }
    /// ```
    ///
    /// - Throws: A ``LockstepError`` if the actor cannot be asked. It is safe to ask again.
    func outcome(of call: CallID) async throws -> CallID.Outcome

    /// The means to wait for the actor and to read its changes. It throws for a handle that cannot call, or that shows the past.
    @_documentation(visibility: internal)
    var lockstepFollower: AnyActorFollower<Replica.Change> { get throws }
}

extension ActorHandle {
    /// The type of the actor.
    @_documentation(visibility: internal)
    public static var namedType: Any.Type { Replica.self }
}

extension ActorHandle where Self: ReplicatedHandle {
    /// Names a group, which need not exist yet, for the calls that updates leave.
    ///
    /// ```swift
    /// private let ledger = Ledger.Handle(named: "ledger")
    ///
    /// distributed func book(_ price: Int) { call(ledger).post(price) }
    /// ```
    ///
    /// Such a handle belongs to no node or client, so a task that awaits its methods gets ``LockstepError/Code/notMember``.
    public init(named name: GroupID) { self.init(Group(named: name, in: nil)) }
}

extension ReplicatedHandle {
    /// Decodes a handle, which belongs to the node or the client that decodes it.
    ///
    /// A decoder of your own, such as a `JSONDecoder`, needs the `actorSystem` of a node or a client in `userInfo[.actorSystemKey]`.
    public init(from decoder: any Decoder) throws {
        self.init(Group(named: try decoder.decodeName(), in: decoder.actorSystem))
    }

    /// The name of the group.
    public var actorID: ActorID { ActorID(group.id) }

    /// The name of the group, as it is stored.
    @_documentation(visibility: internal)
    public var actorName: any ActorName { actorID }

    /// Returns the outcome of an update of this group: see ``Group/outcome(of:)``.
    public func outcome(of call: CallID) async throws -> CallID.Outcome { try await group.outcome(of: call) }
}

extension ReplicatedActor {
    /// The handle of this actor, which can be an argument, a result or a variable of another actor.
    public var handle: Handle { Handle(named: id.group) }
}
