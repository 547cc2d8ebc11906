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
    case describeTransactions = 65
    case listTransactions = 66

    /// The versions that the server answers.  Every client in use can fall back to them.
    var versions: ClosedRange<Int> {
        switch self {
        case .produce: 3...8
        case .fetch: 4...11
        case .metadata: 0...8
        case .listOffsets, .offsetCommit, .offsetFetch: 1...7
        case .joinGroup: 0...5
        case .createTopics, .describeGroups, .listGroups, .initProducerID: 0...4
        case .deleteTopics, .heartbeat, .leaveGroup, .syncGroup, .apiVersions, .txnOffsetCommit: 0...3
        case .findCoordinator, .describeConfigs, .addPartitionsToTxn, .addOffsetsToTxn, .endTxn: 0...2
        case .saslHandshake, .saslAuthenticate, .deleteRecords, .deleteGroups, .alterConfigs, .describeLogDirs,
            .createPartitions, .describeAcls:
            0...1
        case .incrementalAlterConfigs, .offsetDelete, .describeTransactions, .listTransactions: 0...0
        }
    }

    /// Returns true if one of the ``versions`` has compact lengths and tagged fields (KIP-482).
    func isFlexible(_ version: Int) -> Bool {
        switch self {
        case .listOffsets, .offsetFetch: version >= 6
        case .listGroups, .apiVersions, .txnOffsetCommit: version >= 3
        case .initProducerID: version >= 2
        case .describeTransactions, .listTransactions: true
        default: false
        }
    }

    /// The first version that clients are told of. Older releases of librdkafka compress only if they find version 0 of `Produce`.
    var firstListedVersion: Int { self == .produce ? 0 : versions.lowerBound }

    /// True for the requests that a client needs in order to log in.
    var isAllowedBeforeLogin: Bool { self == .apiVersions || self == .saslHandshake || self == .saslAuthenticate }

    /// True for the requests that may wait long. A client repeats them at another broker without harm.
    var mayWaitLong: Bool { self == .fetch || self == .joinGroup || self == .syncGroup }
}
