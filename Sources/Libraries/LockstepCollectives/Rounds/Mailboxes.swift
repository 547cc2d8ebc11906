@_spi(Services) import Lockstep
import Synchronization

/// The participants of this process, each with the shares and the decision that have come for it.
///
/// On a member the replica fills the mailboxes, so the data of a round is never part of the replicated state. A client has no replica: it
/// is only woken here, and then asks a member.
final class Mailboxes: Sendable {
    /// The time after which a waiting participant asks whether it is still in its team.
    static let checkInterval = Duration.milliseconds(100)

    private struct Mailbox {
        /// The shares of the open round, by the contributor's place.
        var shares: [Blob?] = []
        var receipt: Receipt?
        /// True if the participant has been woken since it last looked.
        var isRung = false
        var waiter: Promise<Void>?

        mutating func ring() -> Promise<Void>? {
            isRung = waiter == nil
            return waiter.take()
        }
    }

    private struct State {
        var mailboxes: [UInt64: Mailbox] = [:]
        var alarm = DeadlineAlarm()
    }

    private let state = Mutex(State())

    func open(_ id: UInt64) { state.withLock { $0.mailboxes[id] = Mailbox() } }

    func close(_ id: UInt64) { state.withLock { $0.mailboxes.removeValue(forKey: id) }?.waiter?.succeed(()) }

    /// Gives the participants of this process their shares of a contribution.
    func put(_ contribution: Contribution, from contributor: Int, among roster: [RosterEntry]) {
        state.withLock { state in
            for (place, entry) in roster.enumerated() {
                // A participant without a mailbox is in another process, or has left.
                guard let index = state.mailboxes.index(forKey: entry.participant.id) else { continue }
                if state.mailboxes.values[index].shares.isEmpty {
                    state.mailboxes.values[index].shares = Array(repeating: nil, count: roster.count)
                }
                let share = contribution.share(of: place)
                state.mailboxes.values[index].shares[contributor] = share.isEmpty ? Blob() : share.borrowed
            }
        }
    }

    /// Gives a decision to the participants of this process that remain in the team.
    func put(_ decision: Decision) {
        let waiters = state.withLock { state in
            decision.roster.compactMap { entry -> Promise<Void>? in
                guard let index = state.mailboxes.index(forKey: entry.participant.id) else { return nil }
                let shares = exchange(&state.mailboxes.values[index].shares, with: [])
                state.mailboxes.values[index].receipt = Receipt(decision: decision, shares: shares)
                return state.mailboxes.values[index].waiter.take()
            }
        }
        for waiter in waiters { waiter.succeed(()) }
    }

    /// Wakes all participants, so that they ask a member.
    func ringAll() {
        let waiters = state.withLock { state in state.mailboxes.keys.sorted().compactMap { state.mailboxes[$0]?.ring() }
        }
        for waiter in waiters { waiter.succeed(()) }
    }

    private func wakeWaiters() {
        let waiters = state.withLock { state in
            state.alarm.clear()
            return state.mailboxes.keys.sorted().compactMap { state.mailboxes[$0]?.waiter.take() }
        }
        for waiter in waiters { waiter.succeed(()) }
    }

    /// Waits for the next receipt of a participant. Returns nil if it should ask a member instead.
    nonisolated(nonsending) func next(for id: UInt64) async throws -> Receipt? {
        let waiter = state.withLock { state -> Promise<Void>? in
            guard let index = state.mailboxes.index(forKey: id), state.mailboxes.values[index].receipt == nil,
                !exchange(&state.mailboxes.values[index].isRung, with: false)
            else { return nil }
            state.alarm.set(
                by: LocalClock.coarseDeadline(after: Self.checkInterval), { [weak self] in self?.wakeWaiters() })
            state.mailboxes.values[index].waiter = Promise()
            return state.mailboxes.values[index].waiter
        }
        try await waiter?.value()
        return state.withLock { $0.mailboxes[id]?.receipt.take() }
    }
}
