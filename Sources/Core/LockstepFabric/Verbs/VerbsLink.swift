import CLockstep

/// One channel's link to a peer, over an RDMA device.
///
/// The peer asks for each further extent of its region before it writes there. This link's thread then pins the extent, and answers with its
/// key. So only the extents in use are locked, and each lies on the NUMA node of the thread that polls it.
final class VerbsLink: RemoteLink {
    /// A thread that polls gets one waking write at a time.
    static let receives = 8

    private let memory: VerbsMemory
    private let connection: VerbsConnection
    private let own: Region
    private var ownKeys = ExtentKeys()
    private let sender: VerbsSender
    /// True if the device may read long writes later: bytes of rings do not change before the peer has them. Rows of the
    /// membership do.
    private let mayReadLater: Bool
    private var promise = ParkPromise()
    private var lastWord: UInt64 = 0
    private var lastRequest: UInt64 = 0
    /// The offsets of the peer's words on this node, and of this node's words on the peer.
    private let words: VerbsWords

    init(_ channel: FabricChannel, to memory: VerbsMemory, at target: VerbsTarget) {
        self.memory = memory
        let port = memory.port
        own = port.own.region
        connection = memory.connections[channel.number]
        words = VerbsWords(of: channel, behind: own.size)
        sender = VerbsSender(connection, to: target, words, of: memory)
        mayReadLater = channel != .membership
    }

    deinit { close() }

    func push(_ range: Range<Int>) {
        precondition(range.upperBound <= own.size, "a push must lie within the region")
        if promise.push() { addWord() }
        var rest = range
        while !rest.isEmpty {
            let extent = Extent.index(at: rest.lowerBound)
            let piece = rest.clamped(to: Extent.range(extent, within: own.size))
            push(piece, inExtent: extent)
            rest = piece.upperBound..<rest.upperBound
        }
    }

    private func push(_ range: Range<Int>, inExtent extent: Int) {
        if mayReadLater, range.count > VerbsSender.slotBytes {
            do throws(FabricError) {
                sender.add(own.bytes(range), key: try ownKey(ofExtent: extent), to: range.lowerBound)
            } catch {
                sender.giveUp(because: error.description)
            }
            return
        }
        for start in stride(from: range.lowerBound, to: range.upperBound, by: VerbsSender.slotBytes) {
            let end = min(start + VerbsSender.slotBytes, range.upperBound)
            sender.add(copyOf: UnsafeRawBufferPointer(own.bytes(start..<end)), to: start)
        }
    }

    private func ownKey(ofExtent extent: Int) throws(FabricError) -> UInt32 {
        if let key = ownKeys[extent] { return key }
        let key = try memory.port.ownExtents.keys(ofExtent: extent).local
        ownKeys[extent] = key
        return key
    }

    func flush(waking isWaking: Bool) {
        sender.post(waking: isWaking && promise.takeWake())
    }

    func poll() {
        answerRequest()
        if sender.hasBacklog { sender.post() }
        let word = memory.memory.peerRegion.loadAcquiring(words.promise)
        guard word != lastWord else { return }
        lastWord = word
        _ = takeWakes()
        guard promise.take(word) else { return }
        addWord()
        sender.post()
    }

    private func answerRequest() {
        let request = memory.memory.peerRegion.loadAcquiring(words.request)
        guard request != lastRequest else { return }
        lastRequest = request
        // Each request is a wake-up, and a thread that never parks takes those nowhere else.
        _ = takeWakes()
        do throws(FabricError) {
            sender.grant(request, key: try memory.extents.keys(ofExtent: Int(clamping: request) - 1).remote)
        } catch {
            sender.giveUp(because: error.description)
        }
    }

    func prepareToPark() -> Bool {
        sender.look()
        if sender.hasBacklog { sender.post() }
        // A peer that is gone echoes nothing.
        guard !sender.isBroken, memory.isOpen else { return true }
        _ = takeWakes()
        poll()
        if promise.park() {
            addWord()
            sender.post()
        }
        // A device that refuses requests receives nothing either.
        guard connection.arm() else { return true }
        // Messages from before the queue was armed are not announced.
        guard !takeWakes() else { return false }
        poll()
        return promise.maySleep && !sender.hasBacklog
    }

    func close() {
        guard connection.isUp else { return }
        // A peer that is gone takes nothing any more.
        if memory.isOpen {
            addWord(isLast: true)
            sender.drain()
        }
        connection.fence()
    }

    /// Queues the word of the park promise, after all earlier pushes.
    private func addWord(isLast: Bool = false) {
        memory.port.counters.add(promises: 1)
        withUnsafeBytes(of: promise.word) { sender.add(copyOf: $0, to: words.promise, isLast: isLast) }
    }

    /// Takes the wake-ups that have come, and makes room for more. True if there were any.
    private func takeWakes() -> Bool {
        guard connection.takeWakes() else { return false }
        promise.noteWake()
        return true
    }
}
