import DequeModule
import LockstepFabric
import Synchronization

/// A state that another node gives, chunk after chunk.
///
/// One thread reads the chunks, and waits here; other threads report arriving chunks.
final class IncomingState: Sendable {
    private let slots = StateChunk.Slots.large
    private let tell: @Sendable (Progress) -> Void
    private let state: Mutex<State>
    private let sleeper = Sleeper()

    /// The progress reported to the node that sends the state.
    enum Progress {
        /// The number of chunks that have been read, whose memory may be used again.
        case taken(UInt64)
        /// Reading has ended; `isWhole` is true if the last chunk had arrived.
        case isOver(isWhole: Bool)
        /// The state's window has failed, or the sender has given it up.
        case windowFailed
    }

    private struct State {
        /// Nil if the chunks arrive in messages, and after the reading has ended.
        var memory: ChunkMemory?
        /// The chunks that have arrived and have not been read.
        var chunks: Deque<StateChunk> = []
        var arrived: UInt64 = 0
        var bytes = 0
        var fraction = 0.0
        var hasLast = false
        var interruption: (any Error)?
        var isOver = false
    }

    /// The bytes of one chunk, or of several chunks that were joined.
    struct Part {
        fileprivate enum Place {
            case own([UInt8])
            case joined(ConsumableBytes)
            case slot(SharedMemoryBlock, Range<Int>)
        }

        fileprivate let place: Place
        /// True if the last value continues in the next chunk.
        let goesOn: Bool
        let isLast: Bool
        /// The number of chunks read once this part is read.
        fileprivate let taken: UInt64

        var count: Int { withReader { $0.left } }

        /// Lends a reader of the bytes, which must not leave `body`.
        func withReader<Value>(_ body: (inout WireReader) throws -> Value) rethrows -> Value {
            func read(_ bytes: UnsafeRawBufferPointer) throws -> Value {
                var reader = WireReader(bytes)
                return try body(&reader)
            }
            return switch place {
            case .own(let bytes): try bytes.withUnsafeBytes(read)
            case .joined(let bytes): try bytes.withReader(body)
            case .slot(let block, let range): try block.withBytes(range, read)
            }
        }
    }

    /// Creates a state whose chunks arrive in the slots of `memory`, or in messages if that is nil.
    init(in memory: ChunkMemory? = nil, tell: @escaping @Sendable (Progress) -> Void) {
        state = Mutex(State(memory: memory))
        self.tell = tell
    }

    // MARK: - From the mesh

    /// Queues the next chunk.
    func put(_ chunk: StateChunk) {
        change { state in
            guard state.interruption == nil, !state.isOver else { return }
            guard isSound(chunk, in: state) else {
                state.interruption = WireError.malformed(offset: 0, reason: "a chunk is out of place")
                return
            }
            state.chunks.append(chunk)
            state.arrived += 1
            state.bytes += chunk.size
            state.fraction = min(max(chunk.progress, state.fraction), 1)
            state.hasLast = chunk.isLast
        }
    }

    private func isSound(_ chunk: StateChunk, in state: borrowing State) -> Bool {
        guard chunk.number == state.arrived, !state.hasLast, !(chunk.isLast && chunk.goesOn) else { return false }
        guard state.memory != nil else { return chunk.size == chunk.bytes.count }
        return chunk.bytes.isEmpty && (0...slots.size).contains(chunk.size) && state.chunks.count < slots.count
    }

    /// Ends the transfer: no more chunks will arrive.
    func end(because interruption: StateInterruption) {
        switch (interruption, state.withLock(\.memory)) {
        case (.windowFailed, .window), (.cannotBeGiven, .window): tell(.windowFailed)
        default: break
        }
        change { $0.interruption = $0.interruption ?? interruption }
    }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { body(&$0) }
        sleeper.wake()
    }

    /// The bytes received so far, and their fraction of the whole state.
    var progress: (bytes: Int, fraction: Double) { state.withLock { ($0.bytes, $0.fraction) } }

    // MARK: - From the thread that reads

    /// Waits for the next chunk.
    ///
    /// - Parameter former: The part read before, which must not be used again.
    /// - Throws: ``StateInterruption``, or ``WireError`` if the chunks are damaged.
    func next(after former: consuming Part?) throws -> Part {
        release(former)
        let chunk = try waitForChunk()
        let memory = state.withLock(\.memory)
        if case .window(let window) = memory { try waitForBytes(of: chunk, in: window) }
        return part(chunk, in: memory)
    }

    /// Joins the rest of a part that goes on with the next chunks, until their last value is complete or they have `bytesMax` bytes.
    func extend(_ first: Part, from offset: Int, upTo bytesMax: Int) throws -> Part {
        let joined = ConsumableBytes()
        try first.withReader { try joined.append(UnsafeRawBufferPointer(rebasing: $0.buffer[offset...])) }
        var last = first
        repeat {
            last = try next(after: last)
            try last.withReader { try joined.append($0.buffer) }
        } while last.goesOn && joined.count < bytesMax
        return Part(place: .joined(joined), goesOn: last.goesOn, isLast: last.isLast, taken: last.taken)
    }

    private func release(_ part: Part?) {
        if let part, !part.isLast { tell(.taken(part.taken)) }
    }

    private func part(_ chunk: StateChunk, in memory: ChunkMemory?) -> Part {
        let place: Part.Place =
            if let memory {
                .slot(memory.block, slots.range(of: chunk.number, chunk.size))
            } else {
                .own(chunk.bytes)
            }
        return Part(place: place, goesOn: chunk.goesOn, isLast: chunk.isLast, taken: chunk.number + 1)
    }

    private func waitForChunk() throws -> StateChunk {
        while true {
            let wakes = sleeper.wakes
            let (chunk, interruption) = state.withLock { ($0.chunks.popFirst(), $0.interruption) }
            if let chunk { return chunk }
            if let interruption { throw interruption }
            sleeper.sleep(since: wakes)
        }
    }

    /// Waits for the write of a chunk, which the chunk's message may have overtaken.
    private func waitForBytes(of chunk: StateChunk, in window: VerbsWindow) throws {
        let deadline = now() + ControlLimit.silenceNanoseconds
        while window.arrived <= chunk.number {
            let wakes = sleeper.wakes
            if let interruption = state.withLock(\.interruption) { throw interruption }
            if now() >= deadline { end(because: .windowFailed) }
            sleeper.sleep(since: wakes, until: now() + ChunkMemory.lookPause)
        }
    }

    /// Ends the reading, and tells the sender.
    func finish() {
        // The memory is unlocked now, although a durable replica keeps this object while it loads its log.
        let (isNew, isWhole, _) = state.withLock { state in
            defer { state.isOver = true }
            state.chunks = []
            return (!state.isOver, state.hasLast, state.memory.take())
        }
        if isNew { tell(.isOver(isWhole: isWhole)) }
    }
}
