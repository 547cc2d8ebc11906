import LockstepFabric
import NIOCore

/// One channel's link to a peer over TCP. It gathers the pushes of a turn, and sends them with the turn's flush.
final class TCPLink: RemoteLink {
    private let region: Region
    private let channel: FabricChannel
    private let memory: TCPMemory
    private let connection: TCPConnection
    private var gathered = ByteBuffer()

    init(_ region: Region, _ channel: FabricChannel, of memory: TCPMemory, _ connection: TCPConnection) {
        self.region = region
        self.channel = channel
        self.memory = memory
        self.connection = connection
    }

    deinit { close() }

    /// One core for the kernel's network code, and one for a sender on this host. On two cores, a spinning poller makes an awaited
    /// update take about half as long again.
    var coresToReceive: Int { 2 }

    func push(_ range: Range<Int>) {
        precondition((range.lowerBound | range.count) & 7 == 0, "a push must be of whole words")
        var rest = range
        while !rest.isEmpty {
            let part = rest.prefix(TCPFrame.bytesMax)
            gathered.writeInteger(TCPFrame.head(of: part), endianness: .little)
            gathered.writeBytes(region.bytes(part))
            rest = part.upperBound..<rest.upperBound
        }
    }

    /// Every packet wakes the peer's thread.
    func flush(waking isWaking: Bool) {
        if gathered.readableBytes > 0 { connection.send(&gathered) }
    }

    func flushSoon() { connection.sendSoon(&gathered) }

    /// Does nothing, because the thread's ``FabricSockets`` serve the connection.
    func poll() {}

    func prepareToPark() -> Bool { true }

    /// The connection itself stays as long as the peer's other channel needs it.
    func close() {
        connection.fence()
        memory.noteClosed(channel)
    }
}
