/// The offsets of the words that one channel's link writes at its peer. They lie behind the copy of its region, in one cache line.
struct VerbsWords {
    /// The size of the words of all channels, in bytes.
    static let sizeOfAll = FabricChannel.all(pollers: PollerPartition.count).count * 64

    /// The word of the ``ParkPromise``.
    let promise: Int
    /// The extent into which the link waits to write, plus 1; 0 before its first request.
    var request: Int { promise + 8 }
    /// The answer to the peer's last request: the request in the upper half, and the extent's key in the lower half.
    var grant: Int { promise + 16 }

    init(of channel: FabricChannel, behind regionSize: Int) { promise = regionSize + channel.number * 64 }
}
