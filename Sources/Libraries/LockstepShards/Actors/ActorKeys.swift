/// The keys of all actors that have a state, fetched some thousands at a time.
private struct ActorKeys<Replica: KeyedActor>: AsyncSequence, Sendable {
    let shards: Shards<Replica>

    /// Returns an iterator that starts at the first slot.
    func makeAsyncIterator() -> Iterator { Iterator(shards: shards) }

    /// An iterator over the keys, in no particular order.
    struct Iterator: AsyncIteratorProtocol, Sendable {
        /// The number of keys at which a page aims. A shard runs nothing else while it lists them.
        private static var usualPageKeys: Int { 2048 }

        let shards: Shards<Replica>
        var unlisted = Slot.all
        /// The number of slots in the next page.
        var pageSlots = 1
        var page: ArraySlice<Replica.Key> = []

        /// Returns the next key; nil after the last key.
        nonisolated(nonsending) mutating func next() async throws -> Replica.Key? {
            while page.isEmpty, !unlisted.isEmpty {
                let slots = unlisted.prefix(pageSlots)
                let parts: [[Replica.Key]] = try await shards.askAll(ShardMethod.actorKeys.call(slots), about: slots)
                page = parts.flatMap(\.self)[...]
                unlisted = slots.upperBound..<unlisted.upperBound
                if page.count < Self.usualPageKeys / 2 { pageSlots *= 2 }
            }
            return page.popFirst()
        }
    }
}

extension ShardedHandle where Replica: KeyedActor {
    /// The keys of all actors that have a state, fetched some thousands at a time.
    ///
    /// ```swift
    /// for try await id in carts.keys { total += try await carts[id].total }
    /// ```
    ///
    /// An actor that exists throughout the iteration is listed exactly once, also during a resize.
    public var keys: some AsyncSequence<Replica.Key, any Error> & Sendable { ActorKeys(shards: shards) }

    /// The number of actors that have a state. The shards count at different moments.
    public nonisolated(nonsending) var count: Int {
        get async throws {
            try await (shards.askAll(ShardMethod.actorCount.call(Slot.all), about: Slot.all) as [Int]).reduce(0, +)
        }
    }
}

extension Shards {
    /// Runs a query of the shards themselves that sees each entry of some slots once.
    nonisolated(nonsending) func askAll<Answer: Decodable>(_ call: EncodedCall, about slots: Range<Int>)
        async throws -> [Answer]
    {
        let answers: [[UInt8]] = try await queryAll(call, in: slots)
        return try answers.map { try WireReader.value(in: $0) }
    }
}
