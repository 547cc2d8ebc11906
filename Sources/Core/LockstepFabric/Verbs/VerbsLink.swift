/// One channel's link to a peer, over an RDMA device.
///
/// All pushes before a flush travel in one write of a ``VerbsStream``, and the peer's thread stores them in its peer region when it polls. Each
/// push begins with a word that has its number of words in the lower 24 bits, and its offset in words above them. A word without a number of words
/// announces the word of the ``ParkPromise``.
final class VerbsLink: RemoteLink {
    private static let countBits: UInt64 = 24
    private static let pushBytesMax = 1 << 26
    private static let promiseMark: UInt64 = 0

    /// The meaning of the next word that arrives.
    private enum Expected {
        case head
        case promise
        /// The words of a push, which go to these offsets.
        case words(Range<Int>)
        /// The link has closed, or the peer has sent what no correct node sends.
        case nothing
    }

    private let memory: VerbsMemory
    private let stream: VerbsStream
    private let own: Region
    private let peerRegion: Region
    private let verbsBlocks: VerbsBlocks?
    private var promise = ParkPromise()
    private var expected = Expected.head
    private var owesEcho = false

    init(_ channel: FabricChannel, to memory: VerbsMemory) {
        self.memory = memory
        own = memory.port.own.region
        peerRegion = memory.copy.region
        stream = VerbsStream(channel.number, of: memory)
        verbsBlocks = channel == .polling ? VerbsBlocks(memory) : nil
    }

    deinit { close() }

    var blocks: (any BlockChannel)? { verbsBlocks }

    func push(_ range: Range<Int>) {
        precondition((range.lowerBound | range.count) & 7 == 0, "a push must be of whole words")
        if promise.push() { writePromise() }
        var rest = range
        while !rest.isEmpty {
            let part = rest.prefix(Self.pushBytesMax)
            stream.write(UInt64(part.lowerBound / 8) << Self.countBits | UInt64(part.count / 8))
            stream.write(own.peerRegion.bytes(part))
            rest = part.upperBound..<rest.upperBound
        }
    }

    func flush(waking isWaking: Bool) { stream.flush(waking: isWaking && promise.takeWake()) }

    func poll() {
        // A connection that is down may still hold the peer's last words.
        if case .nothing = expected { return }
        do {
            try stream.receive(take)
        } catch {
            expected = .nothing
            stream.queue.giveUp(because: error.description)
        }
        if exchange(&owesEcho, with: false) { announce() }
        if stream.hasUnsent { stream.flush() }
        verbsBlocks?.poll()
    }

    /// Stores the pushes of one frame, which may begin and end within a push.
    private func take(_ payload: UnsafeRawBufferPointer) throws(FabricError) {
        var rest = payload[...]
        while !rest.isEmpty {
            var count = 8
            switch expected {
            case .head:
                expected = try expectation(after: rest.load(as: UInt64.self))
            case .promise:
                if promise.take(rest.load(as: UInt64.self)) { owesEcho = true }
                expected = .head
            case .words(let range):
                count = min(range.count, rest.count)
                peerRegion.storeWords(UnsafeRawBufferPointer(rebasing: rest.prefix(count)), at: range.lowerBound)
                expected = count == range.count ? .head : .words(range.dropFirst(count))
            case .nothing:
                preconditionFailure("a link that has ended takes no frame")
            }
            rest = rest.dropFirst(count)
        }
    }

    private func expectation(after head: UInt64) throws(FabricError) -> Expected {
        guard head != Self.promiseMark else { return .promise }
        let start = Int(head >> Self.countBits) * 8
        let count = Int(head & (1 << Self.countBits - 1)) * 8
        guard count > 0, start + count <= peerRegion.size else {
            throw FabricError("A peer wants to write beyond its region. Run one release on all nodes.")
        }
        return .words(start..<start + count)
    }

    func prepareToPark() -> Bool {
        stream.queue.takeCompletions()
        // A peer that is gone echoes nothing, and a device that refuses requests receives nothing either.
        guard memory.isOpen, stream.arm() else { return true }
        poll()
        if stream.takeWoken() { promise.noteWake() }
        if promise.park() { announce() }
        let areBlocksReady = verbsBlocks?.prepareToPark() ?? true
        return promise.maySleep && !stream.hasUnsent && !stream.awaitsLateWrite && areBlocksReady
    }

    func close() {
        // A peer that is gone takes nothing any more.
        if memory.isOpen { stream.drain() }
        expected = .nothing
        stream.queue.connection.fence()
        verbsBlocks?.fence()
    }

    /// Sends the word of the park promise, after all earlier pushes.
    private func announce() {
        memory.port.counters.addPromise()
        writePromise()
        stream.flush()
    }

    private func writePromise() {
        stream.write(Self.promiseMark)
        stream.write(promise.word)
    }
}
