import LockstepStreams

/// The kinds of request that the server answers, by their keys in [Kafka's protocol](https://kafka.apache.org/protocol).
enum API: Int, CaseIterable {
    case produce = 0, fetch, listOffsets, metadata
    case offsetCommit = 8, offsetFetch, findCoordinator, joinGroup, heartbeat, leaveGroup, syncGroup, describeGroups,
        listGroups
    case saslHandshake, apiVersions, createTopics, deleteTopics, deleteRecords, initProducerID
    case describeConfigs = 32, saslAuthenticate = 36, deleteGroups = 42, incrementalAlterConfigs = 44

    /// The versions that the server answers. None has the flexible encoding, and every client in use can fall back to them.
    var versions: ClosedRange<Int> {
        switch self {
        case .produce: 3...8
        case .fetch: 4...11
        case .listOffsets, .offsetFetch: 1...5
        case .metadata: 0...8
        case .offsetCommit: 1...7
        case .joinGroup, .createTopics: 0...4
        case .describeGroups, .deleteTopics: 0...3
        case .findCoordinator, .heartbeat, .leaveGroup, .syncGroup, .listGroups, .apiVersions, .describeConfigs: 0...2
        case .saslHandshake, .deleteRecords, .initProducerID, .saslAuthenticate, .deleteGroups: 0...1
        case .incrementalAlterConfigs: 0...0
        }
    }

    /// The first version that clients are told of. Older releases of librdkafka compress only if they find version 0 of `Produce`.
    var firstListedVersion: Int { self == .produce ? 0 : versions.lowerBound }
}

/// The error codes of Kafka's protocol.
enum ErrorCode: Int {
    case none = 0, offsetOutOfRange, corruptMessage, unknownTopicOrPartition
    case messageTooLarge = 10, offsetMetadataTooLarge = 12, coordinatorNotAvailable = 15, invalidTopic = 17,
        invalidRequiredAcks = 21
    case illegalGeneration, inconsistentGroupProtocol, invalidGroupID, unknownMemberID, invalidSessionTimeout,
        rebalanceInProgress
    case unsupportedSaslMechanism = 33, illegalSaslState, unsupportedVersion, topicAlreadyExists, invalidPartitions
    case invalidConfig = 40, invalidRequest = 42, policyViolation = 44, outOfOrderSequenceNumber,
        duplicateSequenceNumber, invalidProducerEpoch
    case transactionalIDAuthorizationFailed = 53, storageError = 56, saslAuthenticationFailed = 58
    case nonEmptyGroup = 68, groupIDNotFound, memberIDRequired = 79

    init(_ error: StreamError) {
        self =
            switch error {
            case .noSuchStream, .noSuchPartition: .unknownTopicOrPartition
            case .streamExists: .topicAlreadyExists
            case .invalidName: .invalidTopic
            case .invalidPartitionCount: .invalidPartitions
            case .invalidRetention: .invalidConfig
            case .offsetOutOfRange: .offsetOutOfRange
            case .batchTooLarge: .messageTooLarge
            case .corruptBatch: .corruptMessage
            case .outOfOrder: .outOfOrderSequenceNumber
            case .staleEpoch: .invalidProducerEpoch
            case .sequencePassed: .duplicateSequenceNumber
            case .invalidGroupName: .invalidGroupID
            case .noSuchGroup: .groupIDNotFound
            case .groupInUse: .nonEmptyGroup
            case .unknownMember: .unknownMemberID
            case .staleGeneration: .illegalGeneration
            case .rebalancing: .rebalanceInProgress
            case .incompatibleMember: .inconsistentGroupProtocol
            case .invalidSessionTimeout: .invalidSessionTimeout
            case .noteTooLong: .offsetMetadataTooLarge
            case .limitReached: .policyViolation
            }
    }
}

/// An error as a client gets it. Only some responses have room for the message.
struct Refusal: Error {
    let code: ErrorCode
    let message: String

    init(_ code: ErrorCode, _ message: String) {
        self.code = code
        self.message = message
    }

    init(_ error: StreamError) { self.init(ErrorCode(error), error.description) }

    static let noTransactions = Refusal(
        .transactionalIDAuthorizationFailed, "Lockstep has no Kafka transactions. Remove the setting transactional.id.")
}

/// One request with its response, which a method of ``Session`` reads and writes in place.
final class Request {
    /// Nil if the server does not know the request.
    let api: API?
    let version: Int
    let client: String
    var input: ByteReader
    var output = ByteWriter()

    /// Reads the header of a request, and writes that of the response.
    init(_ frame: [UInt8]) throws {
        input = ByteReader(frame[...])
        (api, version) = (API(rawValue: try input.int16()), try input.int16())
        output.int32(0)
        output.int32(try input.int32())
        client = try input.string()
    }

    var isSupported: Bool { api?.versions.contains(version) == true }

    /// The whole response; no bytes if the client expects none.
    var response: [UInt8] {
        if !output.written.isEmpty { output.written.overwrite(0..<4, with: output.written.count - 4) }
        return output.written
    }

    /// Writes the time for which the client was throttled, if the response has that field from a version on.
    func writeThrottle(since first: Int = 0) { if version >= first { output.int32(0) } }

    /// Reads the usual list of topics, each with a list of partitions that begin with their index. No partition may occur twice.
    func readTopics<Item>(_ item: (inout ByteReader, PartitionName) throws -> Item) throws -> Topics<Item> {
        var seen = Set<PartitionName>()
        return try input.array { input in
            let name = try input.string()
            return (
                name,
                try input.array { input in
                    let partition = PartitionName(name, try input.int32())
                    guard seen.insert(partition).inserted else { throw ByteReader.Malformed() }
                    return (partition.index, try item(&input, partition))
                }
            )
        }
    }

    /// Writes the topics and partitions of a request, each partition with the next of some results.
    func writeTopics<Item, Result>(
        _ topics: Topics<Item>, _ results: some Sequence<Result>, _ write: (inout ByteWriter, Result) -> Void
    ) {
        var results = results.makeIterator()
        output.array(topics) { output, topic in
            output.string(topic.name)
            output.array(topic.partitions) { output, partition in
                output.int32(partition.index)
                if let result = results.next() { write(&output, result) }
            }
        }
    }
}

typealias Topics<Item> = [(name: String, partitions: [(index: Int, item: Item)])]

/// Returns the items of all partitions, in their order.
func items<Item>(of topics: Topics<Item>) -> [Item] { topics.flatMap { $0.partitions.map(\.item) } }

extension ByteWriter {
    mutating func code(_ refusal: Refusal?) { int16(refusal?.code.rawValue ?? 0) }

    mutating func code(of result: PartitionResult) { int16(result.error.map(ErrorCode.init)?.rawValue ?? 0) }
}
