/// The clients whose ends a shard has heard of, by their numbers in the ``ClientRoster``.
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

    func contains(_ number: UInt64) -> Bool { numbers.contains(number) }

    /// Throws `sessionExpired` for a client that has ended, because the actor would never release what that client takes now.
    func check(_ client: SessionKey?, in shard: GroupID) throws {
        guard let client, numbers.contains(client.opened) else { return }
        throw LockstepError(
            .sessionExpired,
            "The call did not run, because the client's session with \"\(shard)\" has ended. Ask the client for the shards again."
        )
    }
}
