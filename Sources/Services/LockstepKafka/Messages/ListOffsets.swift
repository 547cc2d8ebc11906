struct ListOffsetsRequest: Message {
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
        var currentLeaderEpoch = 0
        var timestamp = 0

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            if fields.version >= 4 { try fields.int32(&currentLeaderEpoch) }
            try fields.int64(&timestamp)
        }
    }

    var replicaID = 0
    var isolationLevel = 0
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&replicaID)
        if fields.version >= 2 { try fields.int8(&isolationLevel) }
        try fields.array(&topics)
    }
}

struct ListOffsetsResponse: Message {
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
        var errorCode = ErrorCode.none
        var timestamp = -1
        var offset = -1
        var leaderEpoch = -1

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.errorCode(&errorCode)
            try fields.int64(&timestamp)
            try fields.int64(&offset)
            if fields.version >= 4 { try fields.int32(&leaderEpoch) }
        }
    }

    var throttleTimeMs = 0
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 2 { try fields.int32(&throttleTimeMs) }
        try fields.array(&topics)
    }
}
