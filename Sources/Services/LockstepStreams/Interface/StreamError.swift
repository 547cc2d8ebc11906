/// An error of a stream. Failures of the cluster are reported as `LockstepError`.
public enum StreamError: Error, Codable, Sendable, Hashable, CustomStringConvertible {
    /// No stream has this name, or the stream was deleted while it was read.
    case noSuchStream(String)
    /// A stream of this name exists already.
    case streamExists(String)
    /// The stream has no partition with this index.
    case noSuchPartition(Int, stream: String)
    /// The name is not valid for a stream.
    case invalidName(String)
    /// The number of partitions is not between 1 and 1,024, or would not rise.
    case invalidPartitionCount(Int)
    /// A limit of a retention is not positive.
    case invalidRetention
    /// The partition has not reached this offset, or no longer keeps it.
    case offsetOutOfRange(Int)
    /// A new consumer cannot begin at this offset, because the compaction has removed a later tombstone.
    case tombstonesExpired(after: Int, partition: Int)
    /// The records of one call take more than 16 MiB in one partition, or more than the topic's `max.message.bytes`.
    case batchTooLarge(bytes: Int)
    /// A batch of a Kafka client is damaged, for the given reason.
    case corruptBatch(String)
    /// The batch of an idempotent Kafka producer does not follow that producer's last batch.
    case outOfOrder(sequence: Int, expected: Int)
    /// A Kafka producer has sent a batch after it had begun a later epoch.
    case staleEpoch
    /// The producer has stored a later sequence number, and this one is not among its last five. The call has stored nothing.
    case sequencePassed(last: Int)
    /// The producer has stored another key or value with this sequence number in the same partition. The call has stored nothing.
    case sequenceReused(Int)
    /// The name of a consumer group is empty, or longer than 1,000 bytes.
    case invalidGroupName
    /// No consumer group has this name.
    case noSuchGroup(String)
    /// The consumer group has members.
    case groupInUse(String)
    /// The consumer group has removed the member.
    case unknownMember
    /// The consumer group has begun a later generation.
    case staleGeneration
    /// The consumer group is assigning its partitions anew.
    case rebalancing
    /// The member has no strategy for assigning partitions in common with the other members.
    case incompatibleMember
    /// The session timeout of a member is not between a second and an hour.
    case invalidSessionTimeout
    /// The members of the consumer group use Kafka's other protocol for groups.
    case otherGroupProtocol
    /// The member has missed an epoch of its consumer group.
    case staleMemberEpoch
    /// The note of a position is longer than 4,096 bytes.
    case noteTooLong
    /// There are as many of the named things as there can be.
    case limitReached(String, limit: Int)
    /// A setting of a topic is unknown or has a bad value, as the sentence says.
    case invalidSetting(String)
    /// A record cannot be decoded, or its topic does not allow it, for the given reason.
    case invalidRecord(String)
    /// The time of a record is further from the present than its topic allows.
    case invalidTimestamp(Int)
    /// A later member has the `group.instance.id` of this member.
    case fencedInstance
    /// A later producer has the transactional ID, or the transaction was aborted by its timeout or by a restore.
    case fencedProducer
    /// The transactional ID is unknown, or has another producer.
    case unknownProducer
    /// The request does not fit the state of its transaction, for the given reason.
    case invalidTransaction(String)
    /// The timeout of a transaction is not between a millisecond and 15 minutes.
    case invalidTransactionTimeout
    /// Another consumer group or transactional ID differs from this name only in its Unicode normalization.
    case ambiguousName(String)
    /// The partition has moved between the backups from which the nodes were restored, so its shard lacks its records.
    case partitionNotRestored(Int, stream: String)

    /// The cause and the fix, in sentences.
    public var description: String {
        switch self {
        case .noSuchStream(let name):
            "The stream \"\(name)\" does not exist, or was deleted after it was opened. Open it again."
        case .streamExists(let name): "The stream \"\(name)\" exists already. Open it, or choose another name."
        case .noSuchPartition(let index, let stream):
            "The stream \"\(stream)\" has no partition \(index). Its partitions count from 0."
        case .invalidName(let name):
            "\"\(name.prefix(300))\" is no name for a stream. Use 1 to 249 ASCII letters, digits, dots, underscores and hyphens."
        case .invalidPartitionCount(let count):
            "A stream cannot have \(count) partitions. Choose 1 to 1,024, and more than the stream has."
        case .invalidRetention: "A limit of the retention is not positive. Leave it out to keep all records."
        case .offsetOutOfRange(let offset):
            "The partition does not have the offset \(offset). Read from its earliest or its latest offset."
        case .tombstonesExpired(let offset, let partition):
            "The compaction has removed tombstones after offset \(offset) of partition \(partition), so a consumer that began there would miss deletions. Begin at `.earliest`, and rebuild your copy."
        case .batchTooLarge(let bytes):
            "The batch has \(bytes) bytes, which is above the topic's max.message.bytes. Send fewer or smaller records."
        case .corruptBatch(let reason), .invalidRecord(let reason): "The batch was not stored, because \(reason)."
        case .outOfOrder(let sequence, let expected):
            "The batch has the sequence number \(sequence). Send the batch with \(expected) first."
        case .staleEpoch: "The producer has begun a later epoch. Send the records in that epoch."
        case .sequencePassed(let last):
            "The producer has reached the sequence number \(last), so this write was not stored now. Send the writes of a producer one after the other."
        case .sequenceReused(let sequence):
            "The producer has stored another record with the sequence number \(sequence), so this record was not stored. Give a new record a higher number."
        case .invalidGroupName: "The name of a consumer group must have 1 to 1,000 bytes."
        case .noSuchGroup(let name): "The consumer group \"\(name)\" does not exist."
        case .groupInUse(let name): "The consumer group \"\(name)\" has members. Stop them first."
        case .unknownMember, .staleGeneration, .staleMemberEpoch, .rebalancing:
            "The members of the consumer group have changed. Join the group again."
        case .incompatibleMember:
            "The members of the consumer group have no assignment strategy in common. Give all members the strategy \"range\"."
        case .otherGroupProtocol:
            "The members of the consumer group have another group.protocol. Stop all of them before you change the protocol."
        case .invalidSessionTimeout: "The session timeout must be between a second and an hour."
        case .invalidSetting(let sentence): sentence
        case .invalidTimestamp(let time): "The topic does not allow the timestamp \(time). Check the producer's clock."
        case .fencedInstance: "Another consumer has this group.instance.id. Give each consumer an ID of its own."
        case .fencedProducer:
            "The transaction was aborted by its timeout, a restore or a later producer. Begin it again."
        case .unknownProducer: "The transactional ID does not have this producer. Initialize the producer again."
        case .invalidTransaction(let reason): "The transaction cannot continue, because \(reason). Abort it."
        case .invalidTransactionTimeout: "The timeout of a transaction must be between a millisecond and 15 minutes."
        case .ambiguousName(let name):
            "The name \"\(name)\" is in use with another Unicode normalization. Spell it alike in all programs."
        case .partitionNotRestored(let index, let stream):
            "Partition \(index) of \"\(stream)\" is not restored. Let `lockstep undo` finish, or restore backups of one moment, or delete the stream."
        case .noteTooLong: "The metadata of a position may have at most 4,096 bytes."
        case .limitReached(let things, let limit):
            "The limit of \(limit) \(things) is reached. Remove some of them."
        }
    }
}
