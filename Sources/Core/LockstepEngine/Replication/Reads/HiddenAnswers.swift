import DequeModule
import Synchronization

/// The answers that a replica keeps from its callers until the replicas of other builds have computed the same.
///
/// The replica's thread hides and shows the answers. The poller fails them when the replica ends.
final class HiddenAnswers: Sendable {
    private struct Answer {
        /// The version of the state that has given the answer.
        let version: UInt64
        /// The caller on this node, if there is one.
        let reply: PendingReply?
        let show: @Sendable () -> Void
        let fail: @Sendable (LockstepError) -> Void
    }

    private struct State {
        var answers: Deque<Answer> = []
        var version: UInt64 = 0
        var failure: LockstepError?
    }

    private let state = Mutex(State())
    private let hides = Atomic<Bool>(false)

    /// True if the replica's present state must not be seen.
    var isHiding: Bool { hides.load(ordering: .acquiring) }

    /// The callers on this node that wait for a hidden answer.
    var replies: [PendingReply] { state.withLock { $0.answers.compactMap(\.reply) } }

    /// Hides the answers of a state that has not been compared.
    func hide(version: UInt64) {
        state.withLock { $0.version = version }
        hides.store(true, ordering: .releasing)
    }

    /// Gives a caller the outcome of its call, as soon as the present state may be seen.
    func give(_ outcome: PendingReply, to reply: PendingReply) {
        guard outcome.isAnswered else { return }
        add(for: reply, show: { reply.answer(like: outcome) }, fail: { reply.fail($0) })
    }

    /// Runs `show` as soon as the present state may be seen, or `fail` if that state is given up.
    func add(
        for reply: PendingReply? = nil, show: @escaping @Sendable () -> Void,
        fail: @escaping @Sendable (LockstepError) -> Void
    ) {
        guard isHiding else { return show() }
        let failure = state.withLock { state in
            if state.failure == nil {
                state.answers.append(Answer(version: state.version, reply: reply, show: show, fail: fail))
            }
            return state.failure
        }
        if let failure { fail(failure) }
    }

    /// Shows the answers of all states up to a version.
    func show(upTo version: UInt64) {
        let shown = state.withLock { state in
            if state.version <= version { hides.store(false, ordering: .releasing) }
            let shown = Array(state.answers.prefix { $0.version <= version })
            state.answers.removeFirst(shown.count)
            return shown
        }
        for answer in shown { answer.show() }
    }

    /// Fails the hidden answers.
    func fail(_ error: LockstepError) {
        for answer in state.withLock({ exchange(&$0.answers, with: []) }) { answer.fail(error) }
    }

    /// Fails the hidden answers, and those that would be hidden later.
    func end(because error: LockstepError) {
        state.withLock { $0.failure = $0.failure ?? error }
        fail(error)
    }
}
