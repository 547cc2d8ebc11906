import Lockstep
import Synchronization

/// A queue that hands each item to one consumer, on any member.
///
/// ```swift
/// let jobs = coordination.queue("jobs", of: Job.self)
/// try await jobs.add(job)
/// try await jobs.withNext { job in try await perform(job) }
/// ```
///
/// Items are handed out in the order in which they were added, to consumers in the order in which they asked. An item
/// whose consumer dies or is cancelled comes back to the front; one whose consumer throws waits for a while, and later
/// items go on: see ``RetryPolicy``. So each is done at least once, or becomes a dead item.
public struct WorkQueue<Item: Codable & Sendable>: Sendable {
    private let coordination: Coordination
    private let key: String
    private let retries: RetryPolicy
    private var coordinator: Coordinator.Handle { coordination.coordinator }

    /// The longest result that a consumer may give, encoded.
    private static var resultBytesMax: Int { 1 << 15 }
    /// The most characters of a consumer's error that its item keeps, because the text becomes replicated state.
    private static var failureLengthMax: Int { 1000 }

    init(_ coordination: Coordination, _ name: String, _ retries: RetryPolicy) {
        self.coordination = coordination
        key = name
        self.retries = retries
    }

    // MARK: - Adding

    /// Adds an item behind all others.
    ///
    /// - Parameter delay: The item is handed out after this time at the earliest.
    /// - Returns: The item's number: see ``WorkItem/id``.
    @discardableResult
    public func add(_ item: Item, after delay: Duration = .zero) async throws -> UInt64 {
        try retries.check()
        return try await coordinator.offer(
            try WireWriter.bytes(of: item), to: key, after: delay, retries, awaitedBy: nil)
    }

    /// Adds an item, and waits for the result of its consumer.
    ///
    /// ```swift
    /// let invoice: Invoice = try await jobs.perform(order)
    /// ```
    ///
    /// If this throws, the item stays, unless it is dead or was removed. The error then says that it `mayHaveRun`.
    ///
    /// - Parameter timeout: How long to wait; nil for ever.
    /// - Throws: `LockstepError.Code.failed` if the item has failed too often, or was removed; `LockstepError.Code.timedOut`; or a
    ///   `LockstepError`.
    public func perform<Value: Codable & Sendable>(
        _ item: Item, returning type: Value.Type = Value.self, timeout: Duration? = nil
    ) async throws -> Value {
        try retries.check()
        let coordinator = coordinator
        let key = key
        let retries = retries
        let bytes = try WireWriter.bytes(of: item)
        let forget: @Sendable (Ticket) async throws -> Void = {
            try await coordinator.forgetResult(of: key, ticket: $0)
        }
        let deadline = timeout?.deadline ?? .max
        let mayBeAdded = Atomic(false)
        let ticket: Ticket
        do {
            ticket = try await coordination.turn(
                at: key, within: timeout, recovery: .reclaim,
                { ticket in
                    do {
                        _ = try await coordinator.offer(bytes, to: key, after: .zero, retries, awaitedBy: ticket)
                    } catch let error as LockstepError where error.mayHaveRun {
                        mayBeAdded.store(true, ordering: .relaxed)
                        throw error
                    }
                    mayBeAdded.store(true, ordering: .relaxed)
                    return nil
                }, withdraw: forget
            ).ticket
        } catch var error as LockstepError {
            error.followsAnEffect = mayBeAdded.load(ordering: .relaxed)
            throw error
        }
        let outcome: Result<ItemQueue.Outcome?, any Error>
        do {
            outcome = .success(
                try await coordinator.group.outlivingInterruptions(until: deadline) {
                    try await coordinator.reading(coordination.consistency).outcome(of: key, ticket: ticket)
                })
        } catch var error as LockstepError {
            error.followsAnEffect = true
            outcome = .failure(error)
        } catch {
            outcome = .failure(error)
        }
        await coordination.giveBack { try await forget(ticket) }
        return try value(of: try outcome.get())
    }

    private func value<Value: Decodable>(of outcome: ItemQueue.Outcome?) throws -> Value {
        guard let outcome else { throw LockstepError.lost(key) }
        if outcome.wasRemoved {
            throw LockstepError(
                .failed, "An item of \"\(key)\" was removed before it was done. Add it again if it is still needed.")
        }
        if let failure = outcome.failure {
            throw LockstepError(
                .failed,
                """
                An item of "\(key)" has failed \(retries.attemptsMax) times, and is dead until `retry(_:)` is called \
                for it. The last failure: \(failure)
                """)
        }
        guard let result = outcome.result else {
            throw LockstepError(
                .failed,
                """
                The consumer of "\(key)" returned no `Codable` result, which `perform` needs. Return one from the \
                closure of `withNext`.
                """)
        }
        return try WireReader.value(in: result)
    }

    // MARK: - Consuming

    /// Waits for the next item and processes it. The item has left the queue when this returns.
    ///
    /// The closure is cancelled as that of ``Coordination/Lock/withLock(timeout:_:)``.
    ///
    /// - Parameter timeout: How long to wait for an item; nil for ever.
    /// - Throws: `LockstepError.Code.timedOut`; `LockstepError.Code.lost` if others may have been given the
    ///   item meanwhile, or will be; another `LockstepError`; or the closure's error.
    public nonisolated(nonsending) func withNext<Value>(
        timeout: Duration? = nil, _ body: nonisolated(nonsending) (Item) async throws -> Value
    ) async throws -> Value {
        try await doNext(within: timeout) { item, _ in (try await body(item), nil) }
    }

    /// Waits for the next item and processes it. If ``perform(_:returning:timeout:)`` added the item, that call returns
    /// the closure's result, of up to 32 KiB.
    public nonisolated(nonsending) func withNext<Value: Codable>(
        timeout: Duration? = nil, _ body: nonisolated(nonsending) (Item) async throws -> Value
    ) async throws -> Value {
        try await doNext(within: timeout) { [key] item, isAwaited in
            let value = try await body(item)
            guard isAwaited else { return (value, nil) }
            let result = try WireWriter.bytes(of: value)
            guard result.count <= Self.resultBytesMax else {
                throw LockstepError(
                    .invalid,
                    """
                    A result of "\(key)" takes \(result.count) bytes; the limit is \(Self.resultBytesMax). Return a \
                    smaller result.
                    """
                )
            }
            return (value, result)
        }
    }

    private nonisolated(nonsending) func doNext<Value>(
        within timeout: Duration?,
        _ body: nonisolated(nonsending) (Item, _ isAwaited: Bool) async throws -> (value: Value, result: [UInt8]?)
    ) async throws -> Value {
        let coordinator = coordinator
        let key = key
        let giveBack: @Sendable (Ticket) async throws -> Void = { try await coordinator.handBack(of: key, ticket: $0) }
        let grant = try await coordination.turn(
            at: key, within: timeout, { try await coordinator.take(from: key, ticket: $0) }, withdraw: giveBack)
        let ticket = grant.ticket
        var hasBegun = false
        do {
            let found = try await coordinator.reading(coordination.consistency).item(of: key, ticket: ticket)
            guard let found else { throw LockstepError.lost(key) }
            hasBegun = true
            let (value, result) = try await coordination.scopes.run(grant, of: key) {
                try await body(try WireReader.value(in: found.bytes), found.caller != nil)
            }
            let isDone = await coordination.giveBack { try await coordinator.finish(key, ticket: ticket, with: result) }
            guard isDone else { throw LockstepError.lost(key) }
            return value
        } catch {
            let wasInterrupted =
                error is CancellationError || Task.isCancelled || (error as? LockstepError)?.code == .lost
            let isFailedAttempt = hasBegun && !wasInterrupted
            let reason = String("\(error)".prefix(Self.failureLengthMax))
            await coordination.giveBack {
                guard isFailedAttempt else { return try await giveBack(ticket) }
                try await coordinator.fail(key, ticket: ticket, because: reason)
            }
            throw error
        }
    }

    // MARK: - Looking

    /// The number of items that wait to be handed out. The read is linearizable.
    public var count: Int {
        get async throws { try await coordinator.itemCount(of: key) }
    }

    /// The items in a state, in the order in which they were added.
    ///
    /// - Parameters:
    ///   - id: Only items with greater numbers are returned. Pass the last item's number to read on.
    ///   - max: How many to return at most.
    public func items(
        _ state: WorkState = .waiting, after id: UInt64 = 0, max: Int = 100
    ) async throws -> [WorkItem<Item>] {
        try await coordinator.items(of: key, state, after: id, max: max).map { item in
            WorkItem(
                id: item.number, content: try WireReader.value(in: item.bytes), attempts: item.attempts,
                failure: item.failure)
        }
    }

    /// Lets a dead item be tried again, as if it was new. Returns false if there is no such dead item.
    @discardableResult
    public func retry(_ id: UInt64) async throws -> Bool { try await coordinator.retry(id, of: key) }

    /// Removes an item that no consumer has. Returns false if there is no such item.
    ///
    /// A task that waits for the item in ``perform(_:returning:timeout:)`` gets `LockstepError.Code.failed`.
    @discardableResult
    public func remove(_ id: UInt64) async throws -> Bool { try await coordinator.discard(id, of: key) }
}

extension Coordination {
    /// The queue of a name, whose items are of one type on all members.
    ///
    /// - Parameter retries: The policy for an item that is added here and that its consumer does not complete.
    public func queue<Item>(
        _ name: String, of type: Item.Type, retries: RetryPolicy = RetryPolicy()
    ) -> WorkQueue<Item> { WorkQueue(self, name, retries) }
}
