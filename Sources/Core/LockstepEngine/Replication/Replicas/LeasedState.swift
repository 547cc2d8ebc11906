/// The state of a replica that another thread has borrowed. Apart from its pending keys, no replica has a later state until the loan ends.
package struct LeasedState {
    let reads: any LeasedReadRunner
    /// The replica's own thread, which waits meanwhile; nil if the replica runs on its poller.
    var thread: DedicatedThread?
    package let actor: AnyObject
    /// Nil unless the actor is a shard whose queries may pass pending updates.
    package let keyFinder: (any KeyFinder)?
    /// The time of the last update, which may be pending.
    package var time: Timestamp
    /// The keys whose values may be old; nil if no update is pending.
    package var pendingKeys: PendingKeys?
}
