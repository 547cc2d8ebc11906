import LockstepFabric
import Synchronization

/// A state that is sent to another node, chunk after chunk, as fast as the receiver takes them.
///
/// One thread writes the chunks, and waits here; other threads report which chunks were taken.
final class OutgoingState: Sendable {
    /// The memory in which chunks travel; nil if they travel in messages.
    let memory: ChunkMemory?
    let slots: StateChunk.Slots
    private let send: @Sendable (StateChunk) throws -> Void
    private let state = Mutex(State())
    private let sleeper = Sleeper()

    private struct State {
        /// The number of chunks that have been taken.
        var taken: UInt64 = 0
        /// The number of chunks that are complete, because the writer has asked for room for the next.
        var written: UInt64 = 0
        /// The fraction of the state that was sent, from 0 to 1.
        var progress = 0.0
        /// The receiver's end of the window; nil until the receiver has answered.
        var peer: VerbsWindow.Endpoint?
        var interruption: StateInterruption?
    }

    /// Prepares to send a state through some memory, or else in messages of the given capacity.
    init(
        through memory: ChunkMemory? = nil, messages: StateChunk.Slots = .messages,
        send: @escaping @Sendable (StateChunk) throws -> Void
    ) {
        self.memory = memory
        slots = memory == nil ? messages : .large
        self.send = send
    }

    private var window: VerbsWindow? { if case .window(let window) = memory { window } else { nil } }

    /// The fraction of the state that was sent, from 0 to 1.
    var progress: Double { state.withLock(\.progress) }

    var use: ResourceUse {
        ResourceUse(.transferChunks, state.withLock { Int($0.written - min($0.taken, $0.written)) }, of: slots.count)
    }

    // MARK: - From the mesh

    /// Records the number of chunks that the receiver has taken.
    func note(taken: UInt64) { change { $0.taken = max($0.taken, taken) } }

    /// Records the receiver's end of the window.
    func note(_ peer: VerbsWindow.Endpoint) { change { $0.peer = $0.peer ?? peer } }

    /// Ends the transfer, because the rest of the state is no longer awaited.
    func end(because interruption: StateInterruption) {
        change { $0.interruption = $0.interruption ?? interruption }
    }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { body(&$0) }
        sleeper.wake()
    }

    // MARK: - From the thread that writes

    /// Waits until a chunk may be written.
    ///
    /// - Throws: ``StateInterruption``.
    func waitForRoom(for number: UInt64) throws {
        state.withLock { $0.written = number }
        try wait { number < $0.taken + UInt64(slots.count) ? () : nil }
    }

    /// Waits until `result` returns a value, or until the transfer has failed.
    private func wait<Value: Sendable>(for result: (State) throws -> Value?) throws -> Value {
        while true {
            let wakes = sleeper.wakes
            let state = state.withLock(\.self)
            if let interruption = state.interruption { throw interruption }
            let writes = window?.writeStatus
            if writes == .failed { throw StateInterruption.windowFailed }
            if let value = try result(state) { return value }
            sleeper.sleep(since: wakes, until: writes.map { now() + Self.pause(while: $0) })
        }
    }

    /// Returns the nanoseconds until the next look at a window and at the deadline for its answer.
    private static func pause(while writes: VerbsWindow.WriteStatus) -> Int64 {
        writes == .inFlight ? ChunkMemory.lookPause : ControlLimit.retryNanosecondsMax
    }

    /// The memory for a chunk that does not travel in a message.
    func slot(_ number: UInt64) -> UnsafeMutableRawBufferPointer? {
        memory?.block.bytesToWrite(slots.range(of: number, slots.size))
    }

    /// Sends a chunk that fits. The chunk is not copied if it is in its slot already.
    func send(
        _ bytes: UnsafeRawBufferPointer, number: UInt64, goesOn: Bool, isLast: Bool, progress: Double
    ) throws {
        if let slot = slot(number), let start = bytes.baseAddress, start != UnsafeRawPointer(slot.baseAddress) {
            slot.copyMemory(from: bytes)
        }
        state.withLock { $0.progress = progress }
        let chunk = StateChunk(
            number: number, size: bytes.count, bytes: memory == nil ? Array(bytes) : [], goesOn: goesOn,
            isLast: isLast, progress: progress)
        if let window { try write(chunk, through: window) }
        try send(chunk)
    }

    private func write(_ chunk: StateChunk, through window: VerbsWindow) throws {
        let deadline = now() + ControlLimit.silenceNanoseconds
        let peer = try wait { state in
            guard state.peer != nil || now() < deadline else { throw StateInterruption.windowFailed }
            return state.peer
        }
        if chunk.number == 0 {
            // The receiver then asks for messages, whatever the reason was.
            do { try window.connect(to: peer) } catch { throw StateInterruption.windowFailed }
        }
        // A device may take the length 0 for its largest length.
        guard window.write(slots.range(of: chunk.number, max(1, chunk.size)), to: peer) else {
            throw StateInterruption.windowFailed
        }
        // The window ends with the transfer, so its writes must have arrived before.
        if chunk.isLast { try wait { _ in window.writeStatus == .arrived ? () : nil } }
    }
}
