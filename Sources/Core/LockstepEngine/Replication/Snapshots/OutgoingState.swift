import LockstepFabric
import Synchronization

/// A state that is sent to another node, chunk after chunk, as fast as the receiver takes them.
///
/// One thread writes the chunks, and waits here; other threads report which chunks were taken.
final class OutgoingState: Sendable {
    /// The memory in which chunks travel; nil if they travel in messages.
    let block: SharedMemoryBlock?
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
        var interruption: StateInterruption?
    }

    /// Prepares to send a state whose approximate size is `bytes`.
    ///
    /// - Parameters:
    ///   - handsOverMemory: False if chunks have to travel in messages.
    ///   - messages: The capacity of such messages.
    init(
        bytes: Int, handsOverMemory: Bool = true, messages: StateChunk.Slots = .messages,
        send: @escaping @Sendable (StateChunk) throws -> Void
    ) throws {
        self.send = send
        if handsOverMemory, bytes > messages.size {
            slots = .large
            block = try SharedMemoryBlock(name: "lockstep-state", size: slots.bytes)
        } else {
            slots = messages
            block = nil
        }
    }

    /// The fraction of the state that was sent, from 0 to 1.
    var progress: Double { state.withLock(\.progress) }

    var use: ResourceUse {
        ResourceUse(.transferChunks, state.withLock { Int($0.written - min($0.taken, $0.written)) }, of: slots.count)
    }

    // MARK: - From the mesh

    /// Records the number of chunks that the receiver has taken.
    func note(taken: UInt64) { change { $0.taken = max($0.taken, taken) } }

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
        while true {
            let wakes = sleeper.wakes
            let (hasRoom, interruption) = state.withLock {
                (number < $0.taken + UInt64(slots.count), $0.interruption)
            }
            if let interruption { throw interruption }
            if hasRoom { return }
            sleeper.sleep(since: wakes)
        }
    }

    /// The memory for a chunk that travels in shared memory.
    func slot(_ number: UInt64) -> UnsafeMutableRawBufferPointer? {
        block?.bytesToWrite(slots.range(of: number, slots.size))
    }

    /// Sends a chunk that fits; in shared memory it need not be copied if it is there already.
    func send(
        _ bytes: UnsafeRawBufferPointer, number: UInt64, goesOn: Bool, isLast: Bool, progress: Double
    ) throws {
        if let slot = slot(number), let start = bytes.baseAddress, start != UnsafeRawPointer(slot.baseAddress) {
            slot.copyMemory(from: bytes)
        }
        state.withLock { $0.progress = progress }
        try send(
            StateChunk(
                number: number, size: bytes.count, bytes: block == nil ? Array(bytes) : [], goesOn: goesOn,
                isLast: isLast, progress: progress
            )
        )
    }
}
