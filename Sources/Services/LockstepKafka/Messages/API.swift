/// The kinds of request that the server answers, by their keys in [Kafka's protocol](https://kafka.apache.org/protocol).
enum API: Int, CaseIterable {
    case produce = 0
    case fetch = 1
    case listOffsets = 2
    case metadata = 3
    case offsetCommit = 8
    case offsetFetch = 9
    case findCoordinator = 10
    case joinGroup = 11
    case heartbeat = 12
    case leaveGroup = 13
    case syncGroup = 14
    case describeGroups = 15
    case listGroups = 16
    case saslHandshake = 17
    case apiVersions = 18
    case createTopics = 19
    case deleteTopics = 20
    case deleteRecords = 21
    case initProducerID = 22
    case addPartitionsToTxn = 24
    case addOffsetsToTxn = 25
    case endTxn = 26
    case writeTxnMarkers = 27
    case txnOffsetCommit = 28
    case describeAcls = 29
    case describeConfigs = 32
    case alterConfigs = 33
    case describeLogDirs = 35
    case saslAuthenticate = 36
    case createPartitions = 37
    case deleteGroups = 42
    case incrementalAlterConfigs = 44
    case offsetDelete = 47
    case describeCluster = 60
    case describeProducers = 61
    case describeTransactions = 65
    case listTransactions = 66
    case consumerGroupHeartbeat = 68
    case consumerGroupDescribe = 69
    case shareGroupHeartbeat = 76

    /// The versions that the server answers, and the first version with compact lengths and tagged fields (KIP-482).
    ///
    /// They end with those of Kafka 4.1, except for the second protocol of transactions (KIP-890), which clients use only if a broker announces it,
    /// and for the pattern of `ListTransactions`.
    private var support: (versions: ClosedRange<Int>, firstFlexible: Int?) {
        switch self {
        case .produce: (3...13, 9)
        case .fetch: (4...18, 12)
        case .listOffsets: (1...10, 6)
        case .metadata: (0...13, 9)
        case .offsetCommit: (1...9, 8)
        case .offsetFetch: (1...9, 6)
        case .findCoordinator: (0...6, 3)
        case .joinGroup: (0...9, 6)
        case .heartbeat: (0...4, 4)
        case .leaveGroup: (0...5, 4)
        case .syncGroup: (0...5, 4)
        case .describeGroups: (0...6, 5)
        case .listGroups: (0...5, 3)
        case .saslHandshake: (0...1, nil)
        case .apiVersions: (0...4, 3)
        case .createTopics: (0...7, 5)
        case .deleteTopics: (0...6, 4)
        case .deleteRecords: (0...2, 2)
        case .initProducerID: (0...5, 2)
        case .addPartitionsToTxn: (0...3, 3)
        case .addOffsetsToTxn: (0...4, 3)
        case .endTxn: (0...4, 3)
        case .writeTxnMarkers: (1...1, 1)
        case .txnOffsetCommit: (0...4, 3)
        case .describeAcls: (0...3, 2)
        case .describeConfigs: (0...4, 4)
        case .alterConfigs: (0...2, 2)
        case .describeLogDirs: (0...4, 2)
        case .saslAuthenticate: (0...2, 2)
        case .createPartitions: (0...3, 2)
        case .deleteGroups: (0...2, 2)
        case .incrementalAlterConfigs: (0...1, 1)
        case .offsetDelete: (0...0, nil)
        case .describeCluster: (0...2, 0)
        case .describeProducers: (0...0, 0)
        case .describeTransactions: (0...0, 0)
        case .listTransactions: (0...1, 0)
        case .consumerGroupHeartbeat: (0...1, 0)
        case .consumerGroupDescribe: (0...1, 0)
        case .shareGroupHeartbeat: (0...1, 0)
        }
    }

    var versions: ClosedRange<Int> { support.versions }

    func isFlexible(_ version: Int) -> Bool { support.firstFlexible.map { version >= $0 } == true }

    /// The first version that clients are told of. Older releases of librdkafka compress only if they find version 0 of `Produce`.
    var firstListedVersion: Int { self == .produce ? 0 : versions.lowerBound }

    /// True for the requests that a client needs in order to log in.
    var isAllowedBeforeLogin: Bool { self == .apiVersions || self == .saslHandshake || self == .saslAuthenticate }

    /// True for the requests that may wait long. A client repeats them at another broker without harm.
    var mayWaitLong: Bool { self == .fetch || self == .joinGroup || self == .syncGroup }
}
