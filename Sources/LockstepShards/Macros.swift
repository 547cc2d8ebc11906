@_exported import Lockstep
@_exported import LockstepCollections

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
/// still runs once, atomically.
///
/// - Parameter parameters: The names of the parameters that are keys. Each has a ``ShardKey`` type, or is a sequence of such keys.
@attached(peer)
public macro Keyed(by parameters: String...) = #externalMacro(module: "LockstepMacros", type: "KeyedMacro")

/// Marks a stored property of a sharded actor of which each shard has its own value, such as a counter of calls.
///
/// The property is replicated within its shard. It does not move with any key, so a new shard begins with the initial value.
@attached(peer)
public macro PerShard() = #externalMacro(module: "LockstepMacros", type: "PerShardMacro")
