/// The calls and external effects that keyed methods have left in a shard, and that have no outcome yet.
///
/// A call stays in the shard in which it was left. Its keys carry only the name of their last call for each receiver. A later call,
/// in any shard, waits for the calls that it finds there.
struct KeyCalls {
    /// The identity of a call among all shards.
    @Wire
    struct Name: Codable, Sendable, Hashable {
        let shard: Int
        let number: UInt64
    }

    /// The keys to which an outcome returns.
    @Wire
    struct Sender: Codable, Sendable {
        /// The identifier that the keyed method has got.
        let id: EffectID
        /// The positions of the keys, in ascending order.
        let keys: [UInt64]
        /// The encoded key of a ``KeyedActor``.
        let actorKey: [UInt8]?
        /// A hash of the called group, or of each called key. An effect has one receiver if it runs in order, and otherwise none.
        var receivers: [UInt64]

        /// The items of ``KeyCalls/last`` that the call has set.
        var items: [KeyItem] { keys.flatMap { key in receivers.map { KeyItem(owner: key, number: $0) } } }
    }

    @Wire
    struct Pending: Codable, Sendable {
        let sender: Sender
        /// True if the order of the outbox is also the order in which the receiver runs the calls. Shards pass calls on, and so
        /// do not keep that order during a resize.
        let keepsOutboxOrder: Bool
        /// The called group; nil for an external effect.
        var target: GroupID?
        /// The call while it waits for earlier calls; nil once it is in the outbox.
        var held: OutgoingCall?
        /// The number of earlier calls that the call waits for.
        var awaited = 0
        /// The calls that wait for this call.
        var followers: [Name] = []
    }

    /// The receiver of the effects that run in order. The receivers of calls are hashes.
    static let receiverOfEffects: UInt64 = 0

    /// The last pending call of each key for each receiver.
    var last = KeyTable<Name>()
    var pending = ReplicatedSortedMap<UInt64, Pending>()
    /// The number of each call or effect that is in the outbox, by its identifier there.
    var sent = ReplicatedMap<EffectID, UInt64>()
    var lastNumber: UInt64 = 0

    /// The number of calls that wait for earlier calls.
    var heldCount: Int { pending.count - sent.count }

    mutating func visitState<Visitor: StateVisitor & ~Copyable>(with visitor: inout Visitor) throws(Visitor.Failure) {
        try visitor.visit(collection: &last, named: KeyTableName.lastCalls.rawValue)
        try visitor.visit(collection: &pending, named: "lockstep.pendingCalls")
        try visitor.visit(collection: &sent, named: "lockstep.sentCalls")
        try visitor.visit(&lastNumber, named: "lockstep.lastCallNumber")
    }
}
