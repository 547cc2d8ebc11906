import Synchronization

/// Sends the dispatcher's figures to the board, unless the board has them already.
final class Reporter: Sendable {
    private struct State {
        /// The report that the board has or is being sent; nil if the board may show another report.
        var shown: [PipelineStatus]?
        var isSending = false
    }

    private let state = Mutex(State())
    private let send: @Sendable ([PipelineStatus]) async throws -> Void

    init(send: @escaping @Sendable ([PipelineStatus]) async throws -> Void) { self.send = send }

    /// Returns the task that sends the report; nil if the report is not new, or an earlier report is still on its way.
    ///
    /// The dispatcher offers a report every second, which makes up for a report that was skipped or has failed.
    @discardableResult
    func offer(_ report: [PipelineStatus]) -> Task<Void, Never>? {
        let isDue = state.withLock { state in
            guard !state.isSending, state.shown != report else { return false }
            state = State(shown: report, isSending: true)
            return true
        }
        guard isDue else { return nil }
        return Task {
            do { try await self.send(report) } catch { self.forget() }
            self.state.withLock { $0.isSending = false }
        }
    }

    /// Makes the next report count as new.
    func forget() { state.withLock { $0.shown = nil } }
}
