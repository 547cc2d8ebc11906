struct OffsetCommitRequest: Message {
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
        var commitTimestamp = 0
        var committedMetadata = ""

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.int64(&committedOffset)
            if fields.version >= 6 { try fields.int32(&committedLeaderEpoch) }
            if fields.version == 1 { try fields.int64(&commitTimestamp) }
            try fields.string(&committedMetadata)
        }
    }

    var groupID = ""
    var generationID = -1
    var memberID = ""
    var groupInstanceID: String?
    var retentionTimeMs = -1
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        try fields.int32(&generationID)
        try fields.string(&memberID)
        if fields.version >= 7 { try fields.string(&groupInstanceID) }
        if (2...4).contains(fields.version) { try fields.int64(&retentionTimeMs) }
        try fields.array(&topics)
    }
}

struct OffsetCommitResponse: Message {
    var throttleTimeMs = 0
    var topics: [TopicErrors] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 3 { try fields.int32(&throttleTimeMs) }
        try fields.array(&topics)
    }
}
