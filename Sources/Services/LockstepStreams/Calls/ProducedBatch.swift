import Lockstep

/// A batch of a Kafka producer, which is checked on its node so that the replicas need not parse its records.
package struct ProducedBatch: Sendable {
    let partition: PartitionAddress
    let transactionalID: String?
    /// Nil if the header cannot be read.
    let header: RecordBatch?
    var checked: Result<RecordBatch, any Error>

    /// - Parameter refusal: The reason why the server refuses the batch, of which the batch's transaction must hear too.
    package init(_ bytes: [UInt8], to index: Int, of topic: Topic, transactionalID: String?, refusal: (any Error)?) {
        partition = topic[index]
        self.transactionalID = transactionalID
        let parsed = Result { try RecordBatch(bytes) }
        // `checked` has the error.
        header = try? parsed.get()
        checked = Result {
            if let refusal { throw refusal }
            let batch = try parsed.get()
            guard batch.isTransactional == (transactionalID != nil) else {
                throw StreamError.invalidRecord("it differs from its request in being transactional")
            }
            return try batch.admitted(by: topic.settings, at: Timestamp.present.milliseconds)
        }
    }

    var producer: ProducerEpoch? { header?.producer.map { ProducerEpoch(id: $0.producerID, epoch: $0.producerEpoch) } }
    /// The sequence number after the last record.
    var endSequence: Int? { header.flatMap { batch in batch.producer.map { $0.baseSequence + batch.recordCount } } }
}
