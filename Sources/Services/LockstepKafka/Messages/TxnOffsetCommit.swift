struct TxnOffsetCommitRequest: Message {
    struct Topic: Message {
        var name = ""
        var partitions: [Partition] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.array(&partitions)
        }
    }

    struct Partition: Message {
        var partitionIndex = 0
        var committedOffset = 0
        var committedLeaderEpoch = 0
        var committedMetadata = ""

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.int64(&committedOffset)
            if fields.version >= 2 { try fields.int32(&committedLeaderEpoch) }
            try fields.string(&committedMetadata)
        }
    }

    var transactionalID = ""
    var groupID = ""
    var producerID = 0
    var producerEpoch = 0
    var generationID = -1
    var memberID = ""
    var groupInstanceID: String?
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&transactionalID)
        try fields.string(&groupID)
        try fields.int64(&producerID)
        try fields.int16(&producerEpoch)
        if fields.version >= 3 { try fields.int32(&generationID) }
        if fields.version >= 3 { try fields.string(&memberID) }
        if fields.version >= 3 { try fields.string(&groupInstanceID) }
        try fields.array(&topics)
    }
}

struct TxnOffsetCommitResponse: Message {
    var throttleTimeMs = 0
    var topics: [TopicErrors] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&topics)
    }
}
