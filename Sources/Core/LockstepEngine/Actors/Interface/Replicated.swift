import Distributed

/// Makes a `distributed actor` replicated: every member of a group keeps a copy, and every update runs on all
/// copies in one order.
///
/// ```swift
/// @Replicated
/// distributed actor Inventory {
///     private var stock: [String: Int] = [:]
///
///     distributed func receive(_ quantity: Int, of item: String) -> Int {
///         stock[item, default: 0] += quantity
///         return stock[item]!
///     }
///
///     @Query
///     distributed func quantity(of item: String) -> Int { stock[item, default: 0] }
/// }
/// ```
///
/// Each `distributed func` is an **update** unless it is marked ``Query()`` or ``Direct()``; a `distributed var` is a query. All must
/// be synchronous and not generic, and their arguments, results and the stored properties must be `Codable &
/// Sendable`; they may throw.
/// A stored property that is marked ``Local()`` belongs to one replica alone.
/// An update that throws changes nothing: its properties, timers, calls, effects and published changes are rolled back.
///
/// Methods of one full name may take different types; they are called through the handle, not through a resolved
/// reference.
///
/// A `distributed func` in an extension is not replicated: the macro sees only the actor's own body.
///
/// Each replica runs the code for itself, so it must not read values that differ between them: the time, random
/// numbers, the machine, or the order of a set or a dictionary. The macro reports the cases that it recognizes in the
/// bodies of updates, of other methods and computed properties; not in queries, which run on one replica, and not in
/// code that is `static`, `nonisolated` or `async`. See ``Swift/Dictionary/anyOrder`` for code in which the order does
/// not matter.
///
/// The macro adds the actor system, the executor, the dispatch by number and `Handle`, through which the group
/// is called. It does not change the methods.
///
/// - Parameter level: The release of the actor, from 1, as an integer literal. Raise it when you add behavior that an
///   earlier release lacks: see ``Since(_:)``, ``Migrated(from:at:up:down:)`` and ``UpdateContext/level``.
@attached(
    member,
    names: named(ActorSystem),
    named(unownedExecutor),
    named(context),
    named(Handle),
    named(Deferred),
    named(Queries),
    named(Sharded),
    named(lockstepShard),
    named(schema),
    named(deliver),
    named(lockstepAtomically),
    named(hashState),
    named(writeState),
    named(readState)
)
@attached(extension, conformances: ReplicatedActor)
public macro Replicated(level: Int = 1) = #externalMacro(module: "LockstepMacros", type: "ReplicatedMacro")

/// Marks a `distributed func` of a replicated actor that changes nothing.
///
/// A query is answered by one replica. It is linearizable: it sees every update whose result any caller had before the
/// query began.
@attached(peer)
public macro Query() = #externalMacro(module: "LockstepMacros", type: "QueryMacro")

/// Marks a `distributed func` of a replicated actor that runs at the member that is called, and nowhere else.
///
/// ```swift
/// @Replicated
/// distributed actor Cache {
///     @Local private var pages: [String: Int] = [:]
///
///     @Direct
///     distributed func warm(_ page: String) { pages[page, default: 0] += 1 }
/// }
///
/// try await cache.on(member).warm("index")   // at this member
/// try await cache.next?.warm("index")        // at the next one in rank
/// try await cache.all.warm("index")          // at each, returning every answer
/// ```
///
/// It runs between two updates, apart from their order, so that other replicas do not see its changes: it may change
/// ``Local()`` properties, and nothing else. In debug builds a change of the replicated state is the error
/// ``LockstepError/Code/queryChangedState``. Its `context` names the caller.
///
/// A call runs at most once, and in the caller's view or a later one in which the caller is still a member.
/// ``GroupMember`` explains its errors.
@attached(peer)
public macro Direct() = #externalMacro(module: "LockstepMacros", type: "DirectMacro")

/// Marks a stored property of a replicated actor that each replica has for itself: a cache, a counter for logs.
///
/// The property is no part of the state that must be equal, nor of snapshots, and need not be `Codable`. Values that an
/// update returns or stores elsewhere must not depend on it.
///
/// ```swift
/// private var prices: [String: Int] = [:]
/// @Local private var cheapest: String?   // found again when it is missing
/// ```
@attached(peer)
public macro Local() = #externalMacro(module: "LockstepMacros", type: "LocalMacro")

/// Marks a method or a stored property of a replicated actor that had another name in earlier releases.
///
/// Calls and snapshots keep using the old name, so that members of both releases work together.
///
/// ```swift
/// @Renamed(from: "stock") private var pieces: [String: Int] = [:]
///
/// @Renamed(from: "ship(_:of:)")
/// distributed func dispatch(_ quantity: Int, of item: String) { pieces[item, default: 0] -= quantity }
/// ```
///
/// A declaration that is renamed again keeps its first name here. The fields of a struct are renamed by its
/// `CodingKeys`.
@attached(peer)
public macro Renamed(from oldName: String) = #externalMacro(module: "LockstepMacros", type: "RenamedMacro")

/// Marks a method of a replicated actor, or a variable of an actor by key, that exists from a level of the group on.
///
/// Until every replica runs a release of that level, the calls of the method throw ``LockstepError/Code/methodUnavailable`` and run
/// nowhere, and the variable returns to its initial value after each call.
///
/// ```swift
/// @Since(2) @Query
/// distributed func shipped() -> Int { shipments }
/// ```
@attached(peer)
public macro Since(_ level: Int) = #externalMacro(module: "LockstepMacros", type: "SinceMacro")

/// Marks a variable of a replicated actor that had another type or meaning, under another name, before a level of the actor.
///
/// ```swift
/// @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 })
/// private var cents = 0
/// ```
///
/// Keep the attribute in all later releases. A further migration is a further attribute, whose `up` takes the result of the earlier `up`.
/// While members run both releases, each update must have the same effect whether a replica was migrated before or after that update.
///
/// - Parameters:
///   - formerName: The variable's name before the migration.
///   - level: The level of the first release that has the new name.
///   - up: Turns an old value into a new value. It must give the same result on every member.
///   - down: The inverse of `up`, for an actor by key. While a member runs an earlier release, such actors travel between shards in the old
///     form. Without `down`, `host` refuses to run beside such a member, so the upgrade needs a restart of all members.
@attached(peer)
public macro Migrated<Old: Codable & Sendable, New: Codable & Sendable>(
    from formerName: String, at level: Int, up: (Old) -> New, down: ((New) -> Old)? = nil
) = #externalMacro(module: "LockstepMacros", type: "MigratedMacro")

/// Marks a static function that splits, merges or drops the saved properties of an actor without a key. To change one property, use
/// ``Migrated(from:at:up:down:)``.
///
/// The function runs when a replica receives state of a lower level. Migrations of several levels run in order, and
/// their result is read as the saved state.
///
/// ```swift
/// @Migration(to: 2)
/// static func namesForOwner(_ state: inout SavedState) throws {
///     let names = try state.read("owner", as: String.self)?.split(separator: " ").map(String.init) ?? []
///     try state.write(names.first ?? "", named: "firstName")
///     try state.write(names.last ?? "", named: "lastName")
/// }
/// ```
///
/// While members run both releases, each update must have the same effect whether a replica was migrated before or
/// after it.
@attached(peer)
public macro Migration(to level: Int) = #externalMacro(module: "LockstepMacros", type: "MigrationMacro")

/// The conformance that ``Replicated(level:)`` adds to an actor. Do not conform to it by hand.
public protocol ReplicatedActor: DistributedActor, Sendable
where ActorSystem == LockstepSystem {
    /// The typed way to call a group of this actor.
    associatedtype Handle: ReplicatedHandle where Handle.Replica == Self

    /// The interface through which an update leaves this actor's updates for later.
    associatedtype Deferred: DeferredCalls

    /// The queries that a condition can run on this node's replica.
    @_documentation(visibility: internal)
    associatedtype Queries: ReplicaQueries where Queries.Replica == Self

    /// The typed way to call the shards of this actor, if it has keyed methods. `LockstepShards` describes it.
    associatedtype Sharded = Never

    /// The values that updates publish for ``Group/changes``: a type of this name in the actor, such as an enumeration.
    associatedtype Change: Codable & Sendable = Never

    /// The external work that updates request: a type of this name in the actor, such as an enumeration.
    associatedtype Effect: Codable & Sendable = Never

    /// The methods, and how they are called by number.
    static var schema: ActorSchema { get }

    /// Runs the method that a delivered call names.
    func deliver(_ call: inout Delivery)

    /// Handles a call of another group, or an external effect, that has failed and will not be retried. The method runs
    /// as an update.
    ///
    /// An actor need not have this method: without it, the failure is logged and nothing else happens.
    func effectFailed(_ failure: EffectFailure)

    /// Feeds every replicated property, by name, to a hash that is equal on equal replicas.
    func hashState(into hasher: inout StateHasher)

    /// Adds every replicated property, by name, to a snapshot.
    func writeState(to writer: inout StateWriter)

    /// Replaces the replicated properties with the values in a snapshot.
    ///
    /// A property that the snapshot lacks keeps its value, one that the actor lacks is passed over, and a `let`
    /// must have the value that it has here. Observers of properties run.
    ///
    /// A snapshot saved at an earlier level is migrated first (``Migration(to:)``).
    ///
    /// - Throws: ``LockstepError/Code/decodingFailed``, which names the property or the migration, or says that the
    ///   snapshot is of a newer level. Then nothing has changed.
    func readState(from reader: inout StateReader) throws
}

/// The ``ActorHandle`` of an actor without a key: the type `Handle` that ``Replicated(level:)`` adds to the actor.
@_documentation(visibility: internal)
public protocol ReplicatedHandle: ActorHandle {
    /// The actor whose group this calls.
    associatedtype Replica

    /// The group that is called.
    var group: Group<Replica> { get }

    /// Makes a handle for a group.
    init(_ group: Group<Replica>)
}
