import Lockstep
import LockstepStreams

// The requests of idempotent and transactional producers.
extension Session {
    private func caller(of request: some TransactionRequest) throws -> Streams.Caller {
        try check(.transact(id: request.transactionalID))
        return .init(
            request.transactionalID, ProducerEpoch(id: request.producerID, epoch: request.producerEpoch), on: ticket)
    }

    /// Runs a call for a request that has the error `PRODUCER_FENCED` from a version on.
    private func attempt<Value>(fencingSince version: Int, _ call: () async throws -> Value) async throws -> Result<
        Value, Refusal
    > {
        let result = try await attempt(call)
        return result.code == .invalidProducerEpoch && header.requestAPIVersion >= version
            ? .failure(Refusal(.producerFenced, "")) : result
    }

    func initProducerID(_ request: InitProducerIDRequest) async throws -> InitProducerIDResponse {
        let producer = try await attempt(fencingSince: 4) {
            guard let id = request.transactionalID else { return try await streams.newProducer() }
            guard !id.isEmpty else { throw Refusal(.invalidRequest, "") }
            try check(.transact(id: id))
            let known =
                request.producerID < 0 ? nil : ProducerEpoch(id: request.producerID, epoch: request.producerEpoch)
            return try await streams.initialize(id, timeout: request.transactionTimeoutMs, known: known)
        }
        return .init(
            errorCode: producer.code, producerID: producer.value?.id ?? -1, producerEpoch: producer.value?.epoch ?? -1)
    }

    func addPartitionsToTxn(_ request: AddPartitionsToTxnRequest) async throws -> AddPartitionsToTxnResponse {
        let asked = try await AskedPartitions(
            request.topics.map { ($0.name, $0.partitions) }, index: \.self, needing: KafkaAccess.write, in: self)
        let codes = try await attempt(fencingSince: 2) {
            guard !asked.hasRefusals else { throw Refusal(.operationNotAttempted, "") }
            try await streams.add(asked.addresses, by: caller(of: request))
            return asked.addresses.map { _ in ErrorCode.none }
        }
        return .init(results: asked.errors(codes))
    }

    func addOffsetsToTxn(_ request: AddOffsetsToTxnRequest) async throws -> AddOffsetsToTxnResponse {
        let outcome = try await attempt(fencingSince: 2) {
            try check(.join(group: request.groupID))
            try await streams.add(group: request.groupID, by: caller(of: request))
        }
        return .init(errorCode: outcome.code)
    }

    func txnOffsetCommit(_ request: TxnOffsetCommitRequest) async throws -> TxnOffsetCommitResponse {
        let asked = try await AskedPartitions(
            request.topics.map { ($0.name, $0.partitions) }, index: \.partitionIndex, needing: KafkaAccess.read,
            in: self)
        let codes = try await attempt(as: request) { membership in
            let positions = zip(asked.addresses, asked.items).map { ($0, $1.committedOffset, $1.committedMetadata) }
            do {
                let errors = try await streams.commit(positions, as: membership, inTransactionOf: caller(of: request))
                return errors.map { $0.map(ErrorCode.init) ?? ErrorCode.none }
            } catch StreamError.staleMemberEpoch {
                // A producer knows only the error of the classic protocol.
                throw StreamError.staleGeneration
            }
        }
        return .init(topics: asked.errors(codes))
    }

    func endTxn(_ request: EndTxnRequest) async throws -> EndTxnResponse {
        .init(
            errorCode: try await attempt(fencingSince: 2) {
                try await streams.end(isCommit: request.committed, by: caller(of: request))
            }.code)
    }

    // MARK: - For tools

    func listTransactions(_ request: ListTransactionsRequest) async throws -> ListTransactionsResponse {
        let roster = try await broker.roster()
        let states = Set(request.stateFilters)
        let producers = Set(request.producerIDFilters)
        let now = streams.presentTime
        let listed = try await streams.listTransactionalIDs().filter {
            roster.coordinator(of: $0.id).id == broker.id && allows(.transact(id: $0.id))
        }
        .filter { states.isEmpty || states.contains($0.stateName) }
        .filter { producers.isEmpty || producers.contains($0.producer) }
        .filter { request.durationFilter < 0 || $0.start.map { now - $0 > request.durationFilter } == true }
        return .init(
            transactionStates: listed.map {
                .init(transactionalID: $0.id, producerID: $0.producer, transactionState: $0.stateName)
            })
    }

    func describeTransactions(_ request: DescribeTransactionsRequest) async throws -> DescribeTransactionsResponse {
        var response = DescribeTransactionsResponse()
        for id in Set(request.transactionalIDs) {
            let found = try await attempt {
                try check(.transact(id: id))
                guard let state = try await streams.transactionalProducer(id) else {
                    throw Refusal(.transactionalIDNotFound, "")
                }
                let topics = Dictionary(grouping: state.openTransaction?.partitions.map(\.name) ?? [], by: \.stream)
                    .filter { maySee($0.key) }
                return DescribeTransactionsResponse.State(
                    transactionalID: id, transactionState: state.stateName, transactionTimeoutMs: state.timeout,
                    transactionStartTimeMs: state.openTransaction?.start ?? -1,
                    producerID: state.producer.id, producerEpoch: state.producer.epoch,
                    topics: topics.map { .init(topic: $0, partitions: $1.map(\.index)) })
            }
            response.transactionStates.append(found.value ?? .init(errorCode: found.code, transactionalID: id))
        }
        return response
    }

    func describeProducers(_ request: DescribeProducersRequest) async throws -> DescribeProducersResponse {
        let asked = try await AskedPartitions(
            request.topics.map { ($0.name, $0.partitionIndexes) }, index: \.self, needing: KafkaAccess.read, in: self)
        let outcomes = try await streams.producers(of: asked.addresses, within: Self.readTimeout)
        let answers = asked.answers(outcomes) { index, code, result in
            DescribeProducersResponse.Partition(
                partitionIndex: index, errorCode: code,
                activeProducers: (result?.producers ?? []).map {
                    .init(
                        producerID: $0.producer.id, producerEpoch: $0.producer.epoch, lastSequence: $0.lastSequence,
                        lastTimestamp: $0.lastActive, currentTxnStartOffset: $0.transactionStart)
                })
        }
        return .init(topics: answers.map { .init(name: $0.name, partitions: $1) })
    }

    /// Aborts transactions for an operator. Kafka would write the marker only to the named partitions, and so could tear a transaction.
    func writeTxnMarkers(_ request: WriteTxnMarkersRequest) async throws -> WriteTxnMarkersResponse {
        let ids = Dictionary(try await streams.listTransactionalIDs().map { ($0.producer, $0.id) }) { $1 }
        var response = WriteTxnMarkersResponse()
        for marker in request.markers {
            let asked = try await AskedPartitions(
                marker.topics.map { ($0.name, $0.partitionIndexes) }, index: \.self, needing: KafkaAccess.write,
                in: self)
            let codes = try await attempt {
                guard !marker.transactionResult else {
                    throw Refusal(.invalidRequest, "Only its producer commits a transaction.")
                }
                guard !asked.hasRefusals else { throw Refusal(.operationNotAttempted, "") }
                guard let id = ids[marker.producerID] else { throw StreamError.unknownProducer }
                try check(.transact(id: id))
                try await streams.abort(
                    transactionOf: id, ProducerEpoch(id: marker.producerID, epoch: marker.producerEpoch),
                    in: asked.addresses)
                return asked.addresses.map { _ in ErrorCode.none }
            }
            response.markers.append(.init(producerID: marker.producerID, topics: asked.errors(codes)))
        }
        return response
    }
}

/// A request that names a transactional producer in one epoch.
private protocol TransactionRequest {
    var transactionalID: String { get }
    var producerID: Int { get }
    var producerEpoch: Int { get }
}

extension AddPartitionsToTxnRequest: TransactionRequest {}
extension AddOffsetsToTxnRequest: TransactionRequest {}
extension TxnOffsetCommitRequest: TransactionRequest {}
extension EndTxnRequest: TransactionRequest {}
