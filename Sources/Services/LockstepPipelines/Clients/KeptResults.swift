import Synchronization

/// The large results that a worker keeps until the dispatcher releases them.
final class KeptResults: Sendable {
    private struct State {
        var buffers: [UInt64: SharedBuffer] = [:]
        var lastNumber: UInt64 = 0
    }

    /// The most results that a worker keeps, because each takes a descriptor. Further results pass through the dispatcher.
    private static let buffersMax = 256

    private let state = Mutex(State())

    /// Keeps a buffer, and returns its number; nil if the worker keeps as many results as it can.
    func add(_ buffer: SharedBuffer) -> UInt64? {
        state.withLock { state in
            guard state.buffers.count < Self.buffersMax else { return nil }
            state.lastNumber += 1
            state.buffers[state.lastNumber] = buffer
            return state.lastNumber
        }
    }

    /// The result with a number, or ``Value/lost`` if that result has been released.
    subscript(number: UInt64) -> Value {
        guard let buffer = state.withLock({ $0.buffers[number] }) else { return .lost }
        return .buffer(buffer)
    }

    func remove(_ numbers: [UInt64]) {
        state.withLock { state in
            for number in numbers { state.buffers[number] = nil }
        }
    }

    func removeAll() { state.withLock { $0.buffers = [:] } }
}
