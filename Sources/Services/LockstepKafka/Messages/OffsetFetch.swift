struct OffsetFetchRequest: Message {
    struct Topic: Message {
        var name = ""
        var partitionIndexes: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.int32s(&partitionIndexes)
        }
    }

    var groupID = ""
    var topics: [Topic]?
    var requireStable = false

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        try fields.array(&topics)
        if fields.version >= 7 { try fields.bool(&requireStable) }
    }
}

struct OffsetFetchResponse: Message {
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
        var committedOffset = -1
        var committedLeaderEpoch = -1
        var metadata = ""
        var errorCode = ErrorCode.none

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.int64(&committedOffset)
            if fields.version >= 5 { try fields.int32(&committedLeaderEpoch) }
            try fields.string(&metadata)
            try fields.errorCode(&errorCode)
        }
    }

    var throttleTimeMs = 0
    var topics: [Topic] = []
    var errorCode = ErrorCode.none

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 3 { try fields.int32(&throttleTimeMs) }
        try fields.array(&topics)
        if fields.version >= 2 { try fields.errorCode(&errorCode) }
    }
}
