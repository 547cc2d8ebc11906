@_exported import Lockstep
@_exported import LockstepCollections

/// Makes a `distributed actor` replicated, with one actor for each key. See <doc:ActorsByKey>.
///
/// ```swift
/// @Replicated(key: UUID.self)
/// distributed actor Cart {
///     private var lines: [Line] = []
///
///     distributed func add(_ line: Line) { lines.append(line) }
/// }
///
/// let carts = try await node.host("carts") { Cart(actorSystem: $0) }
/// try await carts[id].add(line)
/// ```
///
/// The rules of `@Replicated` apply. Each variable needs an initial value.
///
/// - Parameters:
///   - key: The type of the keys, a ``ShardKey``.
///   - level: The release of the actor, from 1, as an integer literal.
@attached(
    member,
    names: named(ActorSystem), named(unownedExecutor), named(context), named(Handle), named(Deferred), named(Queries),
    named(Sharded), named(lockstepShard), named(schema), named(deliver), named(hashState), named(writeState),
    named(readState), named(Key), named(KeyHandle), named(LockstepState), named(lockstepState), named(lockstepActors)
)
@attached(extension, conformances: ReplicatedActor, KeyedActor)
public macro Replicated<Key>(key: Key.Type, level: Int = 1) =
    #externalMacro(module: "LockstepMacros", type: "ReplicatedMacro")

/// Marks an update that creates an actor by key. The actor's other methods then throw `noSuchActor` for a key that was not created.
///
/// ```swift
/// @Creates distributed func begin(players: [String]) { self.players = players }
/// ```
///
/// The actor exists from the return of a marked update until ``KeyedActor/delete()``. A marked update also runs for an actor that exists.
/// The further keys that a method names in ``Keyed(by:)`` must exist too, unless that method is marked.
@attached(peer)
public macro Creates() = #externalMacro(module: "LockstepMacros", type: "CreatesMacro")

/// Marks a variable of an actor by key, so that ``ShardedHandle/page(by:in:order:after:limit:)`` can list the actors in its order.
///
/// ```swift
/// @Indexed private var balance = 0
/// ```
///
/// The variable must be `Comparable`, or an optional of such a type, and that type must be as visible as the actor. An actor is not listed while its
/// value is nil or NaN. A release may add or remove the mark without a migration.
@attached(peer)
public macro Indexed() = #externalMacro(module: "LockstepMacros", type: "IndexedMacro")

/// Names the further keys that a method of an actor by key uses. The method runs once and atomically, wherever those actors are.
///
/// ```swift
/// @Keyed(by: "payee")
/// distributed func pay(_ amount: Int, to payee: String) {
///     balance -= amount
///     withActor(payee) { $0.balance += amount }
/// }
/// ```
///
/// - Parameter parameters: The names of the parameters that are keys. Each has a ``ShardKey`` type, or is a sequence of such keys.
@attached(peer)
public macro Keyed(by parameters: String...) = #externalMacro(module: "LockstepMacros", type: "KeyedMacro")

/// Marks a stored property of a sharded actor of which each shard has its own value, such as a counter of calls.
///
/// The property is replicated within its shard. It does not move with any key, so a new shard begins with the initial value.
@_spi(Services)
@attached(peer)
public macro PerShard() = #externalMacro(module: "LockstepMacros", type: "PerShardMacro")
