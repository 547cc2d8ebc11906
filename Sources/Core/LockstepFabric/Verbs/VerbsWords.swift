/// The offsets of the words that one connection writes at its peer. They lie behind the copy of its region, in one cache line.
struct VerbsWords {
    private static let channelCount = FabricChannel.all(pollers: PollerPartition.count).count
    /// The size of the words of all channels and of the messages, in bytes.
    static let sizeOfAll = (channelCount + 1) * 64

    /// The word of the ``ParkPromise``.
    let promise: Int
    /// The extent into which the link waits to write, plus 1; 0 before its first request.
    var request: Int { promise + 8 }
    /// The answer to the peer's last request: the request in the upper half, and the extent's key in the lower half.
    var grant: Int { promise + 16 }
    /// The bytes that ``VerbsMessages`` has written into the peer's ring, and those that it has taken from its own ring.
    var written: Int { promise + 24 }
    var taken: Int { promise + 32 }

    init(ofMessagesBehind regionSize: Int) { promise = regionSize + Self.channelCount * 64 }

    init(of channel: FabricChannel, behind regionSize: Int) { promise = regionSize + channel.number * 64 }
}
