struct ConsumerGroupDescribeRequest: Message {
    var groupIDs: [String] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.strings(&groupIDs)
    }
}

struct ConsumerGroupDescribeResponse: Message {
    struct Group: Message {
        var errorCode = ErrorCode.none
        var errorMessage: String?
        var groupID = ""
        var groupState = ""
        var groupEpoch = 0
        var assignmentEpoch = 0
        var assignorName = ""
        var members: [Member] = []
        var authorizedOperations = Fields.omitted

        mutating func code(_ fields: inout Fields) throws {
            try fields.errorCode(&errorCode)
            try fields.string(&errorMessage)
            try fields.string(&groupID)
            try fields.string(&groupState)
            try fields.int32(&groupEpoch)
            try fields.int32(&assignmentEpoch)
            try fields.string(&assignorName)
            try fields.array(&members)
            try fields.int32(&authorizedOperations)
        }
    }

    struct Member: Message {
        var memberID = ""
        var instanceID: String?
        var rackID: String?
        var memberEpoch = 0
        var clientID = ""
        var clientHost = ""
        var subscribedTopicNames: [String] = []
        var subscribedTopicRegex: String?
        var assignment = Assignment()
        var targetAssignment = Assignment()
        var memberType = -1

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&memberID)
            try fields.string(&instanceID)
            try fields.string(&rackID)
            try fields.int32(&memberEpoch)
            try fields.string(&clientID)
            try fields.string(&clientHost)
            try fields.strings(&subscribedTopicNames)
            try fields.string(&subscribedTopicRegex)
            try fields.message(&assignment)
            try fields.message(&targetAssignment)
            if fields.version >= 1 { try fields.int8(&memberType) }
        }
    }

    struct Assignment: Message {
        var topicPartitions: [TopicPartitions] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.array(&topicPartitions)
        }
    }

    struct TopicPartitions: Message {
        var topicID = TopicID.zero
        var topicName = ""
        var partitions: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.uuid(&topicID)
            try fields.string(&topicName)
            try fields.int32s(&partitions)
        }
    }

    var throttleTimeMs = 0
    var groups: [Group] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&groups)
    }
}
