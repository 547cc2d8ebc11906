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
    case describeConfigs = 32
    case saslAuthenticate = 36
    case deleteGroups = 42
    case incrementalAlterConfigs = 44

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

    /// True for the requests that a client needs in order to log in.
    var isAllowedBeforeLogin: Bool { self == .apiVersions || self == .saslHandshake || self == .saslAuthenticate }

    /// True for the requests that may wait long. A client repeats them at another broker without harm.
    var mayWaitLong: Bool { self == .fetch || self == .joinGroup || self == .syncGroup }
}
