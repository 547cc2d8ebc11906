import Synchronization

/// Counts the last calls of callers as this process's replica runs them, and tells when all have come.
///
/// The marks are not part of the actor's state, where the time would differ between replicas.
final class CallMarks: Sendable {
    static let shared = CallMarks()

    private struct State {
        var missing = 0
        var end = Moment.now
    }

    private let state = Mutex(State())
    private let ended: AsyncStream<Void>.Continuation
    let ends: AsyncStream<Void>

    private init() { (ends, ended) = AsyncStream.makeStream(of: Void.self) }

    /// Sets the number of marks to expect.
    func begin(_ marks: Int) { state.withLock { $0.missing = marks } }

    /// The time of the last mark.
    var end: Moment { state.withLock { $0.end } }

    /// Counts one mark.
    func count() {
        let isLast = state.withLock { state in
            state.missing -= 1
            guard state.missing == 0 else { return false }
            state.end = .now
            return true
        }
        if isLast { ended.yield() }
    }
}
