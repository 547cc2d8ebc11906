struct OffsetFetchRequest: Message {
    struct Topic: Message {
        var name = ""
        var partitionIndexes: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.int32s(&partitionIndexes)
        }
    }

    struct Group: Message {
        var groupID = ""
        var memberID: String?
        var memberEpoch = -1
        var topics: [Topic]?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&groupID)
            if fields.version >= 9 { try fields.string(&memberID) }
            if fields.version >= 9 { try fields.int32(&memberEpoch) }
            try fields.array(&topics)
        }
    }

    /// Before version 8 there is one group, whose fields are those of the request.
    var groups = [Group()]
    var requireStable = false

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 8 { try fields.array(&groups) } else { try groups[0].code(&fields) }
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

    struct Group: Message {
        var groupID = ""
        var topics: [Topic] = []
        var errorCode = ErrorCode.none

        mutating func code(_ fields: inout Fields) throws {
            if fields.version >= 8 { try fields.string(&groupID) }
            try fields.array(&topics)
            if fields.version >= 2 { try fields.errorCode(&errorCode) }
        }
    }

    var throttleTimeMs = 0
    /// Before version 8 there is one group, whose fields are those of the response.
    var groups = [Group()]

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 3 { try fields.int32(&throttleTimeMs) }
        if fields.version >= 8 { try fields.array(&groups) } else { try groups[0].code(&fields) }
    }
}
