import LockstepStreams

/// The error codes of Kafka's protocol.
enum ErrorCode: Int {
    case unknownServerError = -1
    case none = 0
    case offsetOutOfRange = 1
    case corruptMessage = 2
    case unknownTopicOrPartition = 3
    case leaderNotAvailable = 5
    case notLeaderOrFollower = 6
    case requestTimedOut = 7
    case messageTooLarge = 10
    case offsetMetadataTooLarge = 12
    case invalidTopic = 17
    case invalidRequiredAcks = 21
    case illegalGeneration = 22
    case inconsistentGroupProtocol = 23
    case invalidGroupID = 24
    case unknownMemberID = 25
    case invalidSessionTimeout = 26
    case rebalanceInProgress = 27
    case topicAuthorizationFailed = 29
    case groupAuthorizationFailed = 30
    case invalidTimestamp = 32
    case unsupportedSaslMechanism = 33
    case illegalSaslState = 34
    case unsupportedVersion = 35
    case topicAlreadyExists = 36
    case invalidPartitions = 37
    case invalidReplicationFactor = 38
    case invalidReplicaAssignment = 39
    case invalidConfig = 40
    case invalidRequest = 42
    case policyViolation = 44
    case outOfOrderSequenceNumber = 45
    case duplicateSequenceNumber = 46
    case invalidProducerEpoch = 47
    case invalidTxnState = 48
    case invalidProducerIDMapping = 49
    case invalidTransactionTimeout = 50
    case transactionalIDAuthorizationFailed = 53
    case securityDisabled = 54
    case operationNotAttempted = 55
    case storageError = 56
    case saslAuthenticationFailed = 58
    case nonEmptyGroup = 68
    case groupIDNotFound = 69
    case memberIDRequired = 79
    case groupMaxSizeReached = 81
    case fencedInstanceID = 82
    case groupSubscribedToTopic = 86
    case invalidRecord = 87
    case unstableOffsetCommit = 88
    case producerFenced = 90
    case unknownTopicID = 100
    case transactionalIDNotFound = 105
    case fencedMemberEpoch = 110
    case unsupportedAssignor = 112
    case staleMemberEpoch = 113
    case mismatchedEndpointType = 114

    init(_ error: StreamError) {
        self =
            switch error {
            case .noSuchStream, .noSuchPartition: .unknownTopicOrPartition
            case .streamExists: .topicAlreadyExists
            case .invalidName: .invalidTopic
            case .invalidPartitionCount: .invalidPartitions
            case .invalidRetention, .invalidSetting: .invalidConfig
            case .offsetOutOfRange, .tombstonesExpired: .offsetOutOfRange
            case .batchTooLarge: .messageTooLarge
            case .corruptBatch: .corruptMessage
            case .outOfOrder: .outOfOrderSequenceNumber
            case .staleEpoch, .fencedProducer: .invalidProducerEpoch
            case .sequencePassed, .sequenceReused: .duplicateSequenceNumber
            case .invalidGroupName: .invalidGroupID
            case .noSuchGroup: .groupIDNotFound
            case .groupInUse: .nonEmptyGroup
            case .unknownMember: .unknownMemberID
            case .staleGeneration: .illegalGeneration
            case .rebalancing: .rebalanceInProgress
            case .staleMemberEpoch: .staleMemberEpoch
            case .incompatibleMember, .otherGroupProtocol: .inconsistentGroupProtocol
            case .invalidSessionTimeout: .invalidSessionTimeout
            case .noteTooLong: .offsetMetadataTooLarge
            case .limitReached, .ambiguousName: .policyViolation
            case .partitionNotRestored: .unknownServerError
            case .invalidRecord: .invalidRecord
            case .invalidTimestamp: .invalidTimestamp
            case .fencedInstance: .fencedInstanceID
            case .unknownProducer: .invalidProducerIDMapping
            case .invalidTransaction: .invalidTxnState
            case .invalidTransactionTimeout: .invalidTransactionTimeout
            }
    }
}
