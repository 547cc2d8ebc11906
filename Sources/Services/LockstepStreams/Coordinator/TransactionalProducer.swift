import Lockstep

/// The state of a transactional ID. A method that throws leaves a value that must be dropped.
@Wire
package struct TransactionalProducer: Codable, Sendable {
    /// The sender of a request.
    @Wire
    package struct Caller: Codable, Sendable {
        let id: String
        let producer: ProducerEpoch
        /// Nil if the request is never repeated.
        let connection: ConnectionTicket?

        package init(_ id: String, _ producer: ProducerEpoch, on connection: ConnectionTicket?) {
            self.id = id
            self.producer = producer
            self.connection = connection
        }
    }

    @Wire
    enum Request: Codable, Sendable {
        case addPartitions([PartitionAddress])
        case addGroup(String)
        case addPositions([GroupPosition], group: String)
        case noteRefused(Transaction.RefusedRecords, transaction: Int)
        case noteStored(PartitionID, endSequence: Int, transaction: Int)
        case end(isCommit: Bool)
    }

    /// The last epoch that is given out. Kafka's field has 16 bits.
    private static let epochMax = Int(Int16.max) - 1
    /// The most consumer groups that a producer commits for in one epoch.
    private static let groupsMax = 1000

    package private(set) var producer: ProducerEpoch
    /// The producer that may ask for the present epoch, because it has lost the answer or has met its timeout.
    private var previous: ProducerEpoch?
    /// The milliseconds after which an open transaction is aborted.
    package internal(set) var timeout = 0
    /// The history in which the producer has got its number. After a restore, its epochs would repeat.
    let history: HistoryID?
    /// True if the ID ends with its only transaction, as those of Swift do.
    var isTemporary = false
    private(set) var open: Transaction?
    /// The end of the last transaction.
    private(set) var lastMarker: Marker?
    /// The coordinator's stamp of the last request.
    private(set) var lastUse: Int
    private var fence = ConnectionFence()
    /// A client sends its positions to the coordinator of their group, and so on another connection.
    private var groupFences: [String: ConnectionFence] = [:]

    init(at stamp: Int, in history: HistoryID?) {
        producer = ProducerEpoch(id: stamp, epoch: 0)
        self.history = history
        lastUse = stamp
    }

    /// The name that Kafka's tools show for the state.
    package var stateName: String {
        open != nil ? "Ongoing" : lastMarker.map { $0.isCommit ? "CompleteCommit" : "CompleteAbort" } ?? "Empty"
    }
    /// The beginning of the open transaction in milliseconds since 1970, and its partitions.
    package var openTransaction: (start: Int, partitions: [PartitionAddress])? {
        open.map { ($0.number / 1000, $0.partitions) }
    }

    /// Aborts the open transaction, and raises the epoch.
    ///
    /// - Parameter known: The identity of a producer that goes on; nil for a new producer, which fences all others.
    mutating func beginEpoch(after known: ProducerEpoch?, at stamp: Int) throws(StreamError) {
        if let known, known == previous { return }
        guard known == nil || known == producer else { throw .fencedProducer }
        close(isCommit: false)
        previous = known
        producer =
            producer.epoch < Self.epochMax
            ? ProducerEpoch(id: producer.id, epoch: producer.epoch + 1) : ProducerEpoch(id: stamp, epoch: 0)
        fence = ConnectionFence()
        groupFences = [:]
        lastUse = stamp
    }

    func check(_ caller: ProducerEpoch, in history: HistoryID?) throws(StreamError) {
        guard caller == producer, history == self.history else { throw .fencedProducer }
    }

    mutating func apply(_ request: Request, on connection: ConnectionTicket?, at stamp: Int) throws {
        lastUse = stamp
        if case .addPositions(_, let group) = request {
            try groupFences[group, default: ConnectionFence()].admit(connection, at: stamp)
        } else {
            try fence.admit(connection, at: stamp)
        }
        var transaction = open ?? Transaction(number: stamp, producer: producer)
        switch request {
        case .addPartitions(let partitions):
            var known = Set(transaction.partitions)
            transaction.partitions += partitions.filter { known.insert($0).inserted }
        case .addGroup(let group):
            if !transaction.groups.contains(group) { transaction.groups.append(group) }
        case .addPositions(let positions, let group):
            guard transaction.groups.contains(group) else {
                throw StreamError.invalidTransaction("the group was not added to it")
            }
            let replaced = Set(positions.map(\.key))
            transaction.positions = transaction.positions.filter { !replaced.contains($0.key) } + positions
        case .noteRefused(let records, let number):
            guard number == open?.number else { return }
            transaction.refused.removeAll {
                $0.partition == records.partition && records.endSequence.map($0.areCovered) != false
            }
            transaction.refused.append(records)
        case .noteStored(let partition, let endSequence, let number):
            guard number == open?.number else { return }
            transaction.refused.removeAll { $0.partition == partition && $0.areCovered(by: endSequence) }
        case .end(let isCommit): return try end(isCommit: isCommit)
        }
        guard
            transaction.partitions.count + transaction.positions.count + transaction.refused.count
                <= LogLimits.transactionEntriesMax
        else {
            throw StreamError.limitReached(
                "partitions and positions of a transaction", limit: LogLimits.transactionEntriesMax)
        }
        guard max(transaction.groups.count, groupFences.count) <= Self.groupsMax else {
            throw StreamError.limitReached("groups of a transactional producer", limit: Self.groupsMax)
        }
        open = transaction
    }

    private mutating func end(isCommit: Bool) throws(StreamError) {
        if let open {
            guard !isCommit || open.refused.isEmpty else {
                throw .invalidTransaction("one of its batches was not stored")
            }
            return close(isCommit: isCommit)
        }
        let hasCommitted = lastMarker?.producer == producer && lastMarker?.isCommit == true
        guard isCommit == hasCommitted else { throw .invalidTransaction("it has ended with the other outcome") }
    }

    private mutating func close(isCommit: Bool) {
        guard let transaction = open.take() else { return }
        lastMarker = Marker(transaction: transaction.number, producer: transaction.producer, isCommit: isCommit)
    }
}
