import LockstepShards

/// Some consecutive elements from the middle of a long list or stream. A page is a row of its own, so it need not be in memory.
@Wire
struct ValuePage: Codable, AlwaysDecodable, RowSized {
    @Wire
    enum Contents: Codable, Sendable {
        case list(ListElements)
        case stream(StreamEntries)
    }

    let contents: Contents
    /// The approximate memory of the elements.
    let memoryBytes: Int

    var rowBytes: Int? { memoryBytes }
}

/// The key of a ``ValuePage``. It has the position of its value's key, so the pages move, and are lent, together with that key.
@Wire
struct PageKey: ShardKey {
    let name: ByteString
    /// A version of the shard, which no other page of that name has, in any database.
    let number: Int64

    static var hasOneEncoding: Bool { true }
    var keyBytes: [UInt8] { name.bytes }
    var keyPosition: KeyPosition { name.keyPosition }
}

/// A page as its value knows it.
@Wire
struct PageReference: Codable, Sendable {
    var number: Int64
    /// The place of the first element. Only the differences between the pages of a value count, so a new first page changes no other page.
    var start: Int
    let count: Int
    let bytes: Int
    /// The identifier of the first entry of a stream; nil for a list.
    let bound: StreamID?

    // Each snapshot repeats these names for every page.
    private enum CodingKeys: String, CodingKey { case number = "p", start = "s", count = "n", bytes = "b", bound = "i" }

    var end: Int { start + count }
}
