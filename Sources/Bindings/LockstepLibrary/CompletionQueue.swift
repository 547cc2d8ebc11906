import DequeModule
import Glibc
import Lockstep
import Synchronization

/// The operations that have ended, for an event loop. The loop's thread also runs the brief jobs that lead there.
final class CompletionQueue: Resource {
    enum Entry {
        case ended(UInt64)
        case work(Operation)
    }

    private struct State {
        /// Nil once the queue is closed.
        var entries: Deque<Entry>? = []
        var isReadable = false
    }

    private let wake: PollWake
    private let state = Mutex(State())

    init() throws { wake = try PollWake() }

    var descriptor: Int32 { wake.reader }

    /// Returns false if the queue is closed.
    @discardableResult
    func put(_ entry: Entry) -> Bool {
        state.withLock { state in
            guard state.entries?.append(entry) != nil else { return false }
            if !exchange(&state.isReadable, with: true) { wake.wake() }
            return true
        }
    }

    /// Returns the handle of the next operation that has ended.
    func take() -> UInt64? {
        while true {
            let entry = state.withLock { state in
                if state.entries?.isEmpty == true, exchange(&state.isReadable, with: false) { wake.clear() }
                return state.entries?.popFirst()
            }
            switch entry {
            case .ended(let handle): return handle
            case .work(let operation): operation.runJobs()
            case nil: return nil
            }
        }
    }

    func close() async throws {
        guard let entries = state.withLock({ $0.entries.take() }) else { return }
        wake.close()
        for case .work(let operation) in entries { operation.runJobs() }
    }
}
