/// The clients whose ends a shard has heard of, by their numbers in the ``ClientRoster``.
///
/// The shards hear of an end at different times. A shard that has heard of it neither runs that client's updates nor lends keys to them,
/// and its moving keys take the news along. So no update of a client reaches a key after the key's `sessionEnded`.
struct EndedClients: Codable, Sendable {
    private var numbers: RangeSet<UInt64>

    init(_ ranges: [Range<UInt64>]) { numbers = RangeSet(ranges) }

    init(from decoder: any Decoder) throws {
        self.init(try decoder.singleValueContainer().decode([Range<UInt64>].self))
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(Array(numbers.ranges))
    }

    mutating func insert(_ client: SessionKey) {
        if client.opened < .max { numbers.insert(contentsOf: client.opened..<client.opened + 1) }
    }

    /// Adds the clients that the map or another shard has heard of.
    func union(_ other: EndedClients?) -> EndedClients {
        var all = self
        if let other { all.numbers.formUnion(other.numbers) }
        return all
    }

    func contains(_ number: UInt64) -> Bool { numbers.contains(number) }

    /// Throws `sessionExpired` for a client that has ended, because the actor would never release what that client takes now.
    func check(_ client: SessionKey?, in shard: @autoclosure () -> GroupID) throws(LockstepError) {
        guard let client, numbers.contains(client.opened) else { return }
        throw LockstepError(
            .sessionExpired,
            "The call did not run, because the client's session with \"\(shard())\" has ended. Ask the client for the shards again."
        )
    }
}
