import LockstepShards

// `docs/internals/streams.md` has the rules of transactions.
extension Streams {
    package typealias Caller = TransactionalProducer.Caller

    /// Returns the ticket of a connection that has had no response yet.
    package func newTicket() async throws -> ConnectionTicket {
        ConnectionTicket(id: .random(in: 0 ... .max), since: try await coordinator.stamp())
    }

    package func newProducer() async throws -> ProducerEpoch {
        ProducerEpoch(id: try await coordinator.newProducer(), epoch: 0)
    }

    /// Fences the earlier producers of an ID, and returns when their last transaction has its markers.
    package func initialize(_ id: String, timeout: Int, known: ProducerEpoch?) async throws -> ProducerEpoch {
        let state = try await coordinator.initialize(id, timeout: timeout, known: known, isTemporary: false)
        if let last = state.lastMarker { try await finish(last.transaction) }
        return state.producer
    }

    package func add(_ partitions: [PartitionAddress], by caller: Caller) async throws {
        try await apply(.addPartitions(partitions), by: caller)
    }

    package func add(group: String, by caller: Caller) async throws { try await apply(.addGroup(group), by: caller) }

    /// Ends a transaction, and returns when its outcome is visible in all its partitions.
    package func end(isCommit: Bool, by caller: Caller) async throws {
        let cause = isCommit ? try await timeOfRemoteRecords(of: caller) : nil
        if let decision = try await apply(.end(isCommit: isCommit), by: caller, after: cause) {
            try await mark(decision)
        }
    }

    /// Aborts the open transaction of an ID in all its partitions, as its timeout would, and returns when they have their markers.
    ///
    /// - Throws: An error unless the transaction is that of `producer`, and has all of `partitions`.
    package func abort(transactionOf id: String, _ producer: ProducerEpoch, in partitions: [PartitionAddress])
        async throws
    {
        guard let open = try await transactionalProducer(id)?.open, Set(open.partitions).isSuperset(of: partitions)
        else {
            throw StreamError.invalidTransaction("the partition has no open transaction of this producer")
        }
        guard open.producer == producer else { throw StreamError.staleEpoch }
        guard try await coordinator.abort(open.number) else { throw StreamError.invalidTransaction("it has ended") }
        try await finish(open.number)
    }

    package func transactionalProducer(_ id: String) async throws -> TransactionalProducer? {
        try await coordinator.transactionalProducer(id)
    }

    /// The time of this node's clock, in milliseconds since 1970.
    package var presentTime: Int { coordinator.group.presentTime.milliseconds }

    package func listTransactionalIDs() async throws -> [TransactionListing] {
        try await coordinator.listTransactionalIDs()
    }

    /// Returns a time after a transaction's records in the shards that this node's clock does not follow; nil if there are none.
    private func timeOfRemoteRecords(of caller: Caller) async throws -> Timestamp? {
        guard replicaCount != nil || router.isClient,
            let partitions = try await transactionalProducer(caller.id)?.open?.partitions
        else { return nil }
        let topics = try await topics(partitions.map(\.topic))
        let homes = partitions.filter { PartitionRouter.absence(of: $0, in: topics) == nil }.compactMap {
            topics[$0.topic]?.homes[$0.id.index]
        }
        return try await concurrently(Array(Set(homes))) { try await router.shard($0).time() }.map { try $0.get() }
            .max()
    }

    @discardableResult
    private func apply(_ request: TransactionalProducer.Request, by caller: Caller, after cause: Timestamp? = nil)
        async throws -> Decision?
    {
        try await router.retrying {
            do {
                return try await coordinator.apply(request, by: caller, after: cause, marked: marked.take())
            } catch let earlier as Decision {
                try await mark(earlier)
                throw Retry.later
            }
        }
    }

    /// Writes the markers of a transaction that has ended, unless they are known to be written.
    func finish(_ transaction: Int, within timeout: Duration? = nil) async throws {
        if let decision = try await coordinator.decision(transaction) { try await mark(decision, within: timeout) }
    }

    /// Writes the markers of a decision. Any process may do that, and several may at once.
    func mark(_ decision: Decision, within timeout: Duration? = nil) async throws {
        let outcomes = try await router.route(decision.partitions, within: timeout) { shard, _, targets in
            try await shard.write(decision.marker, to: targets)
        }
        // A deleted topic needs no marker.
        for case .failure(let error) in outcomes where !(error is StreamError) { throw error }
        marked.add(decision.marker.transaction)
    }

    /// Returns for each transactional batch the open transaction that has its producer and its partition.
    nonisolated(nonsending) func transactions(of batches: [ProducedBatch]) async throws -> [Result<
        Transaction?, StreamError
    >] {
        var states: [String: TransactionalProducer] = [:]
        for id in Set(batches.compactMap(\.transactionalID)) { states[id] = try await transactionalProducer(id) }
        return batches.map { batch in
            guard let id = batch.transactionalID else { return .success(nil) }
            guard let state = states[id], batch.header == nil || batch.producer == state.producer else {
                return .failure(.staleEpoch)
            }
            guard let open = state.open, open.partitions.contains(batch.partition) else {
                return .failure(.invalidTransaction("the partition was not added to it"))
            }
            return .success(open)
        }
    }

    /// Tells the coordinator of a refused batch before its producer hears of it, and of the batch that replaces the refused batch.
    func report(_ outcome: PartitionOutcome, of batch: ProducedBatch, in transaction: Transaction) async throws {
        let caller = Caller(batch.transactionalID ?? "", transaction.producer, on: nil)
        let id = batch.partition.id
        do {
            if case .failure = outcome {
                try await apply(
                    .noteRefused(.init(partition: id, endSequence: batch.endSequence), transaction: transaction.number),
                    by: caller)
            } else if let end = batch.endSequence, transaction.refused.contains(where: { $0.partition == id }) {
                try await apply(.noteStored(id, endSequence: end, transaction: transaction.number), by: caller)
            }
        } catch StreamError.fencedProducer {
            // The transaction is aborted already.
        }
    }
}
