struct OffsetDeleteRequest: Message {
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

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
        }
    }

    var groupID = ""
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        try fields.array(&topics)
    }
}

struct OffsetDeleteResponse: Message {
    var errorCode = ErrorCode.none
    var throttleTimeMs = 0
    var topics: [TopicErrors] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.errorCode(&errorCode)
        try fields.int32(&throttleTimeMs)
        try fields.array(&topics)
    }
}
