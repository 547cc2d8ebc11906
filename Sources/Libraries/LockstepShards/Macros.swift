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
/// The rules of `@Replicated` apply, but an update that throws changes nothing. Each variable needs an initial value.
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

/// Marks a method of a replicated actor that runs in the shard of its keys. An actor with such a method can be hosted in shards.
///
/// ```swift
/// @Keyed(by: "payer", "payee")
/// distributed func transfer(_ amount: Int, from payer: String, to payee: String) {
///     balances[payer, default: 0] -= amount
///     balances[payee, default: 0] += amount
/// }
/// ```
///
/// The method may use exactly these keys of the actor's ``KeyedMap`` properties. If the keys are in different shards, the method
/// still runs once, atomically. In a ``KeyedActor``, the keys name the other actors that the method uses.
///
/// - Parameter parameters: The names of the parameters that are keys. Each has a ``ShardKey`` type, or is a sequence of such keys.
@attached(peer)
public macro Keyed(by parameters: String...) = #externalMacro(module: "LockstepMacros", type: "KeyedMacro")

/// Marks a stored property of a sharded actor of which each shard has its own value, such as a counter of calls.
///
/// The property is replicated within its shard. It does not move with any key, so a new shard begins with the initial value.
@attached(peer)
public macro PerShard() = #externalMacro(module: "LockstepMacros", type: "PerShardMacro")

/// Marks a ``KeyedMap``, or a variable of a ``KeyedActor``, whose values had another type or meaning, under another name, before a level of the actor.
///
/// ```swift
/// @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }, down: { $0 / 100 })
/// private var cents = KeyedMap<String, Int>()
/// ```
///
/// Each old value passes through `up`, whether it comes from a snapshot, from the log or from another shard. Keep the attribute in all
/// later releases. A further migration is a further attribute, whose `up` takes the result of the earlier `up`.
///
/// - Parameters:
///   - formerName: The map's name before the migration.
///   - level: The level of the first release that has the new name.
///   - up: Turns an old value into a new value. It must give the same result on every member.
///   - down: The inverse of `up`. While a member runs an earlier release, entries travel in the old form. Without `down`, `host` refuses
///     to run beside such a member, so the upgrade needs a restart of all members.
@attached(peer)
public macro Migrated<Old: Codable & Sendable, New: Codable & Sendable>(
    from formerName: String, at level: Int, up: (Old) -> New, down: ((New) -> Old)? = nil
) = #externalMacro(module: "LockstepMacros", type: "MigratedMacro")
