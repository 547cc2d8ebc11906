import Glibc
import Synchronization

/// Sees the first outcome of a ``PendingReply`` before the reply has it, on the thread that answers.
package protocol ReplyInterceptor: AnyObject, Sendable {
    /// Notes that the reply is about to succeed.
    func noteSuccess()

    /// Takes the place of a failure. The interceptor must answer the reply, at once or later.
    func intercept(_ failure: any Error, of reply: PendingReply)
}

/// A call whose outcome a task waits for, or is about to. The first outcome counts; later outcomes are dropped.
///
/// If the outcome arrives before the task waits, the task goes on without being suspended.
///
/// `@unchecked Sendable`: the outcome is written once, by the first thread that answers, before `phase` says so, and is only read after.
/// So Swift need not check exclusive access at run time, which would take longer than the accesses.
@usableFromInline
package final class PendingReply: @unchecked Sendable {
    @usableFromInline let phase = Atomic<UInt8>(Phase.pending)
    private let waiters = Mutex(Waiters())
    private let cancellation: Cancellation
    /// The identity of the call's message once it is sent. Written before any thread can answer.
    @exclusivity(unchecked) package var id: MessageID?
    /// The time at which the caller stops waiting for the message. Written before the message is sent.
    @exclusivity(unchecked) package var deadline = Int64.max
    @exclusivity(unchecked) @usableFromInline private(set) var error: (any Error)?
    @exclusivity(unchecked) @usableFromInline private(set) var result = ReplySlot()
    /// Measures the time until the outcome; nil for most calls. Written before the message is sent.
    @exclusivity(unchecked) package var timing: (histogram: DurationHistogram, start: Int64)?

    /// Nil for most calls. Written before the message is sent.
    @exclusivity(unchecked) private var interceptor: (any ReplyInterceptor)?
    /// True if the task of an intercepted call makes no further call before the outcome. Written with the interceptor.
    @exclusivity(unchecked) package private(set) var isAwaited = false
    /// True until the interceptor has seen an outcome.
    private let isIntercepting = Atomic<Bool>(false)

    /// The reply of the messages that no caller waits for.
    package static let unawaited = PendingReply()

    @usableFromInline
    enum Phase {
        static var pending: UInt8 { 0 }
        /// A task is suspended, so the thread that answers takes the lock.
        static var awaited: UInt8 { 1 }
        /// A thread writes the outcome without the lock.
        static var answering: UInt8 { 2 }
        @inlinable static var answered: UInt8 { 3 }
    }

    private struct Waiters {
        // The continuations need no checks: each is resumed once, and never dropped.
        var first: UnsafeContinuation<Void, Never>?
        /// The waiting tasks after `first`; nil rather than empty, because most calls have none.
        var others: [UnsafeContinuation<Void, Never>]?
        var observer: (@Sendable () -> Void)?

        mutating func add(_ waiter: UnsafeContinuation<Void, Never>) {
            if first == nil { first = waiter } else { others = (others ?? []) + [waiter] }
        }

        mutating func takeAll() -> Waiters? {
            guard first != nil || observer != nil else { return nil }
            defer { self = Waiters() }
            return self
        }

        func resume() {
            first?.resume()
            others?.forEach { $0.resume() }
            observer?()
        }
    }

    /// The behaviour of a waiting task when it is cancelled.
    package enum Cancellation {
        /// The task stops waiting; its call may still be executed.
        case leavesUnknown
        /// The task stops waiting for an operation that changes nothing.
        case ends
        /// The task keeps waiting, because the result must not be lost.
        case waitsOn
    }

    package init(onCancel cancellation: Cancellation = .leavesUnknown) { self.cancellation = cancellation }

    /// True if the call has an outcome.
    @inlinable package var isAnswered: Bool { phase.load(ordering: .acquiring) == Phase.answered }

    /// Resets the reply for reuse. It must have an outcome that no task will read again.
    package func renew() {
        // Assigning nil to a reference that is nil still calls the runtime.
        if !isPlain {
            error = nil
            result = ReplySlot()
        }
        if interceptor != nil { interceptor = nil }
        id = nil
        result.type = nil
        phase.store(Phase.pending, ordering: .relaxed)
    }

    /// Returns an answered reply, renewed, if no task holds it any more; otherwise a new reply.
    @inline(__always)
    package static func reusing(_ spare: consuming PendingReply?) -> PendingReply {
        guard isKnownUniquelyReferenced(&spare), let reply = consume spare else { return PendingReply() }
        reply.renew()
        return reply
    }

    /// True if the reply retains no error and no object.
    @inlinable package var isPlain: Bool { error == nil && result.box == nil }

    /// The error of the reply, if it has failed.
    package var failure: (any Error)? { isAnswered ? error : nil }

    /// Passes the first outcome to an interceptor. No thread may be able to answer yet.
    package func intercept(with interceptor: any ReplyInterceptor, isAwaited: Bool) {
        self.interceptor = interceptor
        self.isAwaited = isAwaited
        isIntercepting.store(true, ordering: .relaxed)
    }

    package func succeed<Value: Sendable>(_ value: Value) { answer(failure: nil) { $0.result.put(value) } }

    package func fail(_ error: any Error) { answer(failure: error) { $0.error = error } }

    /// Takes the outcome of another call, which is answered.
    package func answer(like other: PendingReply) {
        answer(failure: other.error) {
            $0.error = other.error
            $0.result = other.result
        }
    }

    package func answer(with outcome: ReplyOutcome) {
        answer(failure: outcome.error) {
            $0.error = outcome.error
            $0.result = outcome.result
        }
    }

    /// Returns the outcome, and resets the reply for another call that no task waits for.
    package func takeOutcome() -> ReplyOutcome {
        defer { renew() }
        return ReplyOutcome(error: error, result: result)
    }

    @inline(__always)
    private func answer(failure: (any Error)?, _ write: (PendingReply) -> Void) {
        if let interceptor, isIntercepting.exchange(false, ordering: .relaxed) {
            if let failure { return interceptor.intercept(failure, of: self) }
            interceptor.noteSuccess()
        }
        if leavePending(for: Phase.answering) == Phase.pending {
            write(self)
            if timing != nil { endTiming() }
            return phase.store(Phase.answered, ordering: .releasing)
        }
        let waiting = waiters.withLock { waiters -> Waiters? in
            guard phase.load(ordering: .relaxed) == Phase.awaited else { return nil }
            write(self)
            if timing != nil { endTiming() }
            phase.store(Phase.answered, ordering: .releasing)
            return waiters.takeAll()
        }
        waiting?.resume()
    }

    @inline(never)
    private func endTiming() {
        if let (histogram, start) = timing.take() { histogram.record(since: start) }
    }

    /// Enters a phase if the reply is pending, and returns the phase before.
    private func leavePending(for next: UInt8) -> UInt8 {
        phase.compareExchange(expected: Phase.pending, desired: next, ordering: .acquiring).original
    }

    /// Waits for the outcome.
    @inlinable @inline(__always)
    package nonisolated(nonsending) func value<Value: Sendable>(as type: Value.Type = Value.self) async throws -> Value
    {
        // A call that may wait costs more than one that does not.
        if !isAnswered { await wait() } else if CallerTurn.isOver(lookingOneIn: 8) { await Task.yield() }
        return try outcome()
    }

    @usableFromInline
    package nonisolated(nonsending) func wait() async {
        await withTaskCancellationHandler {
            await withUnsafeContinuation { wait($0) }
        } onCancel: {
            cancel()
        }
        // Another thread may be in the few instructions that write the outcome.
        while !isAnswered { sched_yield() }
    }

    /// Runs `observer` on the thread that answers, or at once if there is an outcome. A reply has at most one observer.
    package func whenAnswered(_ observer: @escaping @Sendable () -> Void) {
        let mustWait = waiters.withLock { waiters in
            guard leavePending(for: Phase.awaited) <= Phase.awaited else { return false }
            waiters.observer = observer
            return true
        }
        guard !mustWait else { return }
        while !isAnswered { sched_yield() }
        observer()
    }

    /// The outcome, which must be there.
    @inlinable
    package func outcome<Value: Sendable>(as type: Value.Type = Value.self) throws -> Value {
        precondition(isAnswered, "a reply must be answered before its outcome is taken")
        if let error { throw identified(error) }
        return try result.value()
    }

    private func wait(_ waiter: UnsafeContinuation<Void, Never>) {
        let mustWait = waiters.withLock { waiters in
            guard leavePending(for: Phase.awaited) <= Phase.awaited else { return false }
            waiters.add(waiter)
            return true
        }
        if !mustWait { waiter.resume() }
    }

    /// An interceptor may have sent the call again, in a message with another identity.
    @usableFromInline
    func identified(_ error: any Error) -> any Error {
        interceptor == nil ? error.naming(id.map { CallID(.member($0)) }) : error
    }

    private func cancel() {
        switch cancellation {
        case .waitsOn: break
        case .ends: fail(CancellationError())
        case .leavesUnknown:
            fail(
                LockstepError(
                    .outcomeUnknown,
                    "The task was cancelled after the call had been sent, so the call may still run.",
                    cause: CancellationError()
                )
            )
        }
    }
}

/// The result or the error of a call.
///
/// `@unchecked Sendable`: it never changes, and its slot holds a `Sendable` value.
package struct ReplyOutcome: @unchecked Sendable {
    package let error: (any Error)?
    fileprivate var result = ReplySlot()

    package init(error: any Error) { self.error = error }

    /// Creates an outcome whose result the caller decodes, in the ``ReferenceScope`` that this thread is in.
    package init(encoded bytes: [UInt8]) {
        error = nil
        result.put(ReplySlot.Encoded(bytes: bytes, scope: .current))
    }

    fileprivate init(error: (any Error)?, result: ReplySlot) {
        self.error = error
        self.result = result
    }

    /// The size of a result that has come from another process; otherwise 0.
    package var encodedBytes: Int {
        result.holds(ReplySlot.Encoded.self) ? (result.get() as ReplySlot.Encoded).bytes.count : 0
    }

    package func value<Value>() throws -> Value {
        if let error { throw error }
        return try result.value()
    }
}

/// Room for one value of any type.
///
/// Values of a few plain words stay in place: a generic property would cost more, since Swift would look up at run time
/// how to destroy it.
@usableFromInline
struct ReplySlot {
    @usableFromInline private(set) var words: (UInt64, UInt64, UInt64) = (0, 0, 0)
    @usableFromInline private(set) var box: AnyObject?
    @usableFromInline fileprivate(set) var type: ObjectIdentifier?

    @usableFromInline
    final class Box<Value> {
        @usableFromInline let value: Value
        init(_ value: Value) { self.value = value }
    }

    @inlinable @inline(__always)
    static func fits<Value>(_ type: Value.Type) -> Bool {
        _isPOD(type) && MemoryLayout<Value>.size <= 24 && MemoryLayout<Value>.alignment <= 8
    }

    mutating func put<Value>(_ value: Value) {
        type = ObjectIdentifier(Value.self)
        if Self.fits(Value.self) {
            withUnsafeMutableBytes(of: &words) { $0.storeBytes(of: value, as: Value.self) }
        } else {
            box = Box(value)
        }
    }

    /// The result of a replica in another process.
    fileprivate struct Encoded {
        let bytes: [UInt8]
        let scope: ReferenceScope?
    }

    /// Returns the value, or throws if it has another type.
    @inlinable @inline(__always)
    func value<Value>() throws -> Value { holds(Value.self) ? get() : try decoded() }

    @usableFromInline
    func decoded<Value>() throws -> Value {
        if holds(Encoded.self) {
            if Value.self == Void.self, let nothing = () as? Value { return nothing }
            func decode<Decoded: Decodable>(_: Decoded.Type) throws -> Value? {
                let encoded: Encoded = get()
                guard let scope = encoded.scope else {
                    return try WireReader.value(in: encoded.bytes) as Decoded as? Value
                }
                return try scope.value(in: encoded.bytes) as Decoded as? Value
            }
            if let type = Value.self as? any Decodable.Type, let value = try decode(type) { return value }
        }
        throw LockstepError(
            .schemaMismatch, "The method's result is not a \(Value.self). Call it through the handle of its own type.")
    }

    /// True if there is a value of this type.
    @inlinable @inline(__always)
    func holds<Value>(_ type: Value.Type) -> Bool { self.type == ObjectIdentifier(type) }

    /// The value, which must be of this type. It is not optional, because Swift would look up the optional's type at
    /// run time on every call.
    @inlinable
    func get<Value>() -> Value {
        guard Self.fits(Value.self) else {
            guard let box = box as? Box<Value> else { preconditionFailure("a result must be taken as its own type") }
            return box.value
        }
        return withUnsafeBytes(of: words) { $0.load(as: Value.self) }
    }
}

extension PendingReply {
    /// Runs `begin` and waits for the outcome; fails the reply with `timedOut` after `timeout`.
    package func value<Value: Sendable>(
        as type: Value.Type = Value.self, within timeout: Duration, or failure: String, _ begin: () async throws -> Void
    ) async throws -> Value {
        let alarm = Task {
            try await sleep(for: timeout)
            fail(LockstepError(.timedOut, failure))
        }
        defer { alarm.cancel() }
        try await begin()
        return try await value()
    }
}
