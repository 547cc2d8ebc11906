struct ConsumerGroupHeartbeatRequest: Message {
    struct TopicPartitions: Message {
        var topicID = TopicID.zero
        var partitions: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.uuid(&topicID)
            try fields.int32s(&partitions)
        }
    }

    var groupID = ""
    var memberID = ""
    var memberEpoch = 0
    var instanceID: String?
    var rackID: String?
    var rebalanceTimeoutMs = -1
    var subscribedTopicNames: [String]?
    var subscribedTopicRegex: String?
    var serverAssignor: String?
    var topicPartitions: [TopicPartitions]?

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        try fields.string(&memberID)
        try fields.int32(&memberEpoch)
        try fields.string(&instanceID)
        try fields.string(&rackID)
        try fields.int32(&rebalanceTimeoutMs)
        try fields.strings(&subscribedTopicNames)
        if fields.version >= 1 { try fields.string(&subscribedTopicRegex) }
        try fields.string(&serverAssignor)
        try fields.array(&topicPartitions)
    }
}

struct ConsumerGroupHeartbeatResponse: Message {
    struct Assignment: Message {
        var topicPartitions: [ConsumerGroupHeartbeatRequest.TopicPartitions] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.array(&topicPartitions)
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var errorMessage: String?
    var memberID: String?
    var memberEpoch = 0
    var heartbeatIntervalMs = 0
    var assignment: Assignment?

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.errorCode(&errorCode)
        try fields.string(&errorMessage)
        try fields.string(&memberID)
        try fields.int32(&memberEpoch)
        try fields.int32(&heartbeatIntervalMs)
        try fields.message(&assignment)
    }
}

typealias ShareGroupHeartbeatResponse = ConsumerGroupHeartbeatResponse
