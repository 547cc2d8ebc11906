struct MetadataRequest: Message {
    struct Topic: Message {
        var name = ""
        var topicID = TopicID.zero

        mutating func code(_ fields: inout Fields) throws {
            if fields.version >= 10 { try fields.uuid(&topicID) }
            try fields.string(&name)
        }
    }

    var topics: [Topic]?
    var allowAutoTopicCreation = true

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&topics)
        if fields.version >= 4 { try fields.bool(&allowAutoTopicCreation) }
    }
}

struct MetadataResponse: Message {
    struct Broker: Message {
        var nodeID = 0
        var host = ""
        var port = 0
        var rack: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&nodeID)
            try fields.string(&host)
            try fields.int32(&port)
            if fields.version >= 1 { try fields.string(&rack) }
        }
    }

    struct Topic: Message {
        var errorCode = ErrorCode.none
        var name: String?
        var topicID = TopicID.zero
        var isInternal = false
        var partitions: [Partition] = []
        var topicAuthorizedOperations = Fields.omitted

        mutating func code(_ fields: inout Fields) throws {
            try fields.errorCode(&errorCode)
            try fields.string(&name)
            if fields.version >= 10 { try fields.uuid(&topicID) }
            if fields.version >= 1 { try fields.bool(&isInternal) }
            try fields.array(&partitions)
            if fields.version >= 8 { try fields.int32(&topicAuthorizedOperations) }
        }
    }

    struct Partition: Message {
        var errorCode = ErrorCode.none
        var partitionIndex = 0
        var leaderID = -1
        var leaderEpoch = -1
        var replicaNodes: [Int] = []
        var isrNodes: [Int] = []
        var offlineReplicas: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.errorCode(&errorCode)
            try fields.int32(&partitionIndex)
            try fields.int32(&leaderID)
            if fields.version >= 7 { try fields.int32(&leaderEpoch) }
            try fields.int32s(&replicaNodes)
            try fields.int32s(&isrNodes)
            if fields.version >= 5 { try fields.int32s(&offlineReplicas) }
        }
    }

    var throttleTimeMs = 0
    var brokers: [Broker] = []
    var clusterID: String?
    var controllerID = 0
    var topics: [Topic] = []
    var clusterAuthorizedOperations = Fields.omitted
    var errorCode = ErrorCode.none

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 3 { try fields.int32(&throttleTimeMs) }
        try fields.array(&brokers)
        if fields.version >= 2 { try fields.string(&clusterID) }
        if fields.version >= 1 { try fields.int32(&controllerID) }
        try fields.array(&topics)
        if (8...10).contains(fields.version) { try fields.int32(&clusterAuthorizedOperations) }
        if fields.version >= 13 { try fields.errorCode(&errorCode) }
    }
}
