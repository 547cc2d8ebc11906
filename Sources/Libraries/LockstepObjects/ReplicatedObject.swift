import LockstepShards

/// The state of one object of a replicated Python class, as bytes. A method runs in its caller, which then commits the new state.
///
/// A commit counts only if the object still has the version on which the method has run. A refused caller gets a place in a queue,
/// and only the first caller of that queue may commit. So a caller that has just committed cannot starve the others.
/// `docs/internals/objects.md` has the rules.
@Replicated(key: String.self)
package distributed actor ReplicatedObject {
    /// The longest queue of an object. A process takes one place for all its callers, so this is a number of processes.
    static let queueMax = 1024
    private static let turnTimer = "turn"

    /// The ticket of the last commit; 0 if the object does not exist.
    private var version: UInt64 = 0
    /// Empty if the object does not exist.
    private var state: [UInt8] = []
    private var queue: [Turn] = []

    /// Returns the present revision; nil if the caller knows that version already.
    @Query package distributed func revision(unless known: UInt64) -> Revision? { version == known ? nil : present }

    /// Returns the present revision; nil while other callers are ahead of a ticket in the queue.
    @Query package distributed func revision(inTurnOf ticket: UInt64) -> Revision? {
        queue.dropFirst().contains { $0.ticket == ticket } ? nil : present
    }

    /// Stores a state, which gets the turn's ticket as its version, or gives the caller a place in the queue.
    ///
    /// - Parameter base: The version from which the caller has computed the state.
    /// - Throws: `overloaded` if the queue is full.
    package distributed func commit(_ state: [UInt8], after base: UInt64, in turn: Turn) throws -> Verdict {
        try replace(by: state, after: base, in: turn)
    }

    /// Commits the absence of the object. Unlike ``commit(_:after:in:)``, it also runs at a node's memory limit.
    package distributed func remove(after base: UInt64, in turn: Turn) throws -> Verdict {
        try replace(by: [], after: base, in: turn)
    }

    /// Takes a ticket out of the queue, because its caller has nothing to commit, or has used up its turn.
    package distributed func leaveQueue(_ ticket: UInt64) { dequeue(ticket) }

    private var present: Revision { Revision(version: version, state: state) }

    private func replace(by next: [UInt8], after base: UInt64, in turn: Turn) throws -> Verdict {
        let isFirst = queue.first.map { $0.ticket == turn.ticket } ?? true
        guard isFirst, base == version else {
            try enqueue(turn)
            return isFirst ? .stale(present) : .queued
        }
        state = next
        version = next.isEmpty ? 0 : turn.ticket
        dequeue(turn.ticket)
        return .current
    }

    private func enqueue(_ turn: Turn) throws {
        guard !queue.contains(where: { $0.ticket == turn.ticket }) else { return }
        guard queue.count < Self.queueMax else {
            throw LockstepError(
                .overloaded,
                "\(Self.queueMax) processes wait for the object \"\(key)\", which is the limit. Divide the object among more keys."
            )
        }
        queue.append(turn)
        if queue.count == 1 { begin(turn) }
    }

    private func dequeue(_ ticket: UInt64) {
        if let place = queue.firstIndex(where: { $0.ticket == ticket }) {
            queue.remove(at: place)
            if queue.isEmpty { cancelTimer(Self.turnTimer) }
            if place == 0, let next = queue.first { begin(next) }
        }
        if queue.isEmpty, state.isEmpty { delete() }
    }

    private func begin(_ turn: Turn) { timer(Self.turnTimer, after: turn.length).leaveQueue(turn.ticket) }
}

/// The state of an object, and its version.
@Wire
package struct Revision: Codable, Sendable, Equatable {
    package let version: UInt64
    package let state: [UInt8]
}

/// A caller's right to commit first.
@Wire
package struct Turn: Codable, Sendable {
    /// A random number other than 0. As a version it is therefore never used again, not even after a deletion or a restore.
    package let ticket: UInt64
    /// The time for which the other callers wait for this caller, which may have died.
    package let length: Duration

    package init(ticket: UInt64, length: Duration) {
        self.ticket = ticket
        self.length = length
    }
}

/// The answer to a commit.
@Wire
package enum Verdict: Codable, Sendable, Equatable {
    /// The caller knows the present revision, which is the committed one.
    case current
    /// The object has another revision, and the caller's turn has begun.
    case stale(Revision)
    /// Other callers are ahead in the queue.
    case queued
}
