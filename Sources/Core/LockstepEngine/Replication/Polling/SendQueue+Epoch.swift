import DequeModule
import LockstepFabric
import LockstepProtocol
import Synchronization

// Carries a node's messages from one view to the next. Only the poller calls these methods, except for `carry`.
extension SendQueue {
    /// Opens this member's ring, if it has one, in a view in which every replica is present and this one has the state.
    func open(_ range: Range<Int>, in view: ClusterView, _ part: GroupPart) {
        let silent = part.layout.members.indices.filter { part.layout.members[$0].ring.isEmpty }
        questions.begin(part.members, silent: silent)
        state.withLock { state in
            guard state.failure == nil else { return }
            if !range.isEmpty { state.open(Ring(range: range, in: view)) }
            // A canary and a screen read the arguments in the ring.
            let isPlain = part.canary == nil && !part.mixesBuilds
            state.bulkReceivers = isPlain ? part.members.filter { $0.incarnation != view.me.incarnation } : nil
            state.unavailableMethods.enter(part.unavailableMethods)
        }
        if !range.isEmpty { mark() }
    }

    /// Refuses all calls until this node has a replica again; it has none in the present view.
    func refuse(because error: LockstepError, replicas: [ClusterView.Member] = [], awaitingRefill: Bool = false) {
        let (queries, unsent, dropped) = state.withLock { state in
            state.refusal = error
            state.awaitsRefill = awaitingRefill
            state.replicas = replicas
            let queries = Swift.exchange(&state.queries, with: []) + Swift.exchange(&state.unordered, with: [])
            return (queries, state.takeUnsent(), Swift.exchange(&state.carryover, with: Carryover()).callers)
        }
        for query in queries { refuse(query, because: error) }
        waiters.dismissParked()
        changes.wakeReaders()
        for reply in unsent { reply.fail(error) }
        for waiting in dropped {
            guard case .queries(let queries) = waiting else {
                waiting.fail(error, queries: error)
                continue
            }
            for query in queries { refuse(query, because: error) }
        }
    }

    /// Refuses all calls of a suspended group whose replicas differ. Sent messages keep their order, and may still run afterwards.
    func refuseDuringDispute(_ error: LockstepError) {
        let (unsent, sent) = state.withLock { state in
            state.refusal = error
            return (state.takeUnsent(), state.untaken)
        }
        for reply in unsent { reply.fail(error) }
        for waiting in sent { waiting.fail(because: error) }
    }

    /// Ends the refusal of ``refuseDuringDispute(_:)``.
    func endDispute() {
        state.withLock { if $0.refusal?.code == .replicasDiffer { $0.refusal = nil } }
    }

    /// Notes that this node is one of the `replicas` of a view: calls wait until the ring is open.
    ///
    /// - Parameter isCanary: True if this replica runs updates before the others.
    func enter(_ view: ClusterView, with replicas: [ClusterView.Member], isCanary: Bool) {
        state.withLock { state in
            state.refusal = nil
            state.isCanary = isCanary
            if state.replicas.map(\.incarnation) != replicas.map(\.incarnation) {
                state.unavailableMethods.refusedTimers = [:]
            }
            state.view = view.number
            state.replicas = replicas
        }
    }

    /// Refuses the timers of a method until the group has other replicas.
    func postponeTimers(of method: UInt32, because error: LockstepError) {
        state.withLock { $0.unavailableMethods.refusedTimers[method] = error }
    }

    /// True if the other replicas wait for this one to run an update.
    package var isCanary: Bool { state.withLock { $0.isCanary } }

    /// The replicas of the present view.
    package var replicas: [ClusterView.Member] { state.withLock { $0.replicas } }

    /// Closes the ring of an ended view, until the next is opened. This node's messages that the view dropped, and its
    /// messages committed but not sent, are sent again in their order, before any others.
    func leaveView(dropped: Carryover) {
        questions.end(because: SendQueue.viewChanged)
        state.withLock { state in
            var dropped = dropped
            swap(&dropped, &state.carryover)
            // Messages still carried over from an earlier view follow the dropped ones.
            state.carryover.append(contentsOf: dropped)
            // A ring that was never opened has nothing in it.
            state.unopened = nil
            guard var ring = state.ring else { return }
            state.ring = nil
            state.stale.note(ring.claims.uncommitted, in: ring)
            var commits: [Commit] = []
            ring.claims.take(into: &commits)
            var number = ring.claims.messagesEver - UInt64(commits.reduce(0) { $0 + $1.messages })
            var callers = Deque(ring.callers)
            for commit in commits where !commit.isAbandoned {
                let space = RingSpace(commit.claim, in: ring.range, of: ring.view, region.region)
                for index in 0..<space.count {
                    carry(space.payload(index), waiting: callers.take(number), into: &state.carryover)
                    number += 1
                }
            }
        }
    }

    /// Adds a message of the view that ends to a carryover. A large update becomes parts, because the next view may have other replicas.
    func carry(_ payload: UnsafeRawBufferPointer, waiting: InFlight?, into carryover: inout Carryover) {
        // A descriptor without its update is carried as it is, and fails the group with `missingMessage` at its
        // delivery.
        guard let whole = try? takeBulk(payload), bulk?.injectedBug.withLock(\.self) != .carryDescriptor else {
            return carryover.append(payload, waiting: waiting)
        }
        carryover.append(whole, inPartsOf: partBytes - MessagePart.overhead, waiting: waiting)
    }

    /// Replaces the timers of the carryover, since each that a replica refuses would end another view. The next view proposes them anew.
    func dropCarriedTimers() {
        state.withLock { $0.carryover.replace(with: RefusedUpdate.placeholder) { CallHeader($0)?.kind == .timer } }
    }

    private static let viewChanged = LockstepError(
        .noAnswer,
        "The view changed before the member answered. A query can be asked again; an update may have run there."
    )

    /// Adds to the carryover the messages that a task has written into the ring of an earlier view.
    func carry(_ space: RingSpace, _ count: Int, _ reply: PendingReply?, _ state: inout State) {
        for index in 0..<count {
            let waiting = index == count - 1 ? reply.map { InFlight.reply($0) } : nil
            state.carryover.append(space.payload(index), waiting: waiting)
        }
        state.endStale(space)
    }

    /// Sends the messages carried over from the previous view, as far as there is room.
    func resend(_ carryover: inout Carryover, _ ring: inout Ring) {
        while let run = carryover.nextRun, let space = ring.claim(run.length, upTo: run.count, in: region) {
            let waiting = carryover.take(space.count) { index, payload in space.bytes(index).copyMemory(from: payload) }
            let first = ring.claims.commit(space.claim)
            for (index, waiting) in waiting.enumerated() {
                if parts != nil, MessagePart(space.payload(index))?.isExtra == true { ring.extraParts += 1 }
                if let waiting { ring.add(waiting, of: first + UInt64(index)) }
            }
        }
    }
}

extension SendQueue.State {
    fileprivate mutating func open(_ opened: SendQueue.Ring) {
        precondition(ring == nil, "the ring of a view must be left before that of the next is opened")
        if stale.isWritten(at: opened.range) { unopened = opened } else { ring = opened }
    }

    /// Notes that a task has finished writing to space claimed in an earlier view.
    fileprivate mutating func endStale(_ space: RingSpace) {
        stale.end(space.count, in: space.view)
        if let opened = unopened, !stale.isWritten(at: opened.range) {
            ring = opened
            unopened = nil
        }
    }
}

/// The messages that tasks still write into rings of views that have ended. The memory of a ring is used again in a later view, and
/// not before these tasks are done.
package struct StaleSpace {
    /// The number of messages and their ring, by view.
    private var messages: [UInt64: (count: Int, ring: Range<Int>)] = [:]

    mutating func note(_ count: Int, in ring: SendQueue.Ring) {
        if count > 0 { messages[ring.view] = (count, ring.range) }
    }

    mutating func end(_ count: Int, in view: UInt64) {
        guard let open = messages[view] else { return }
        messages[view] = open.count > count ? (open.count - count, open.ring) : nil
    }

    /// True if a task still writes into this memory.
    package func isWritten(at ring: Range<Int>) -> Bool { messages.values.contains { $0.ring == ring } }
}
