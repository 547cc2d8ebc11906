struct DeleteRecordsRequest: Message {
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
        var offset = 0

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.int64(&offset)
        }
    }

    var topics: [Topic] = []
    var timeoutMs = 0

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&topics)
        try fields.int32(&timeoutMs)
    }
}

struct DeleteRecordsResponse: Message {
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
        var lowWatermark = -1
        var errorCode = ErrorCode.none

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.int64(&lowWatermark)
            try fields.errorCode(&errorCode)
        }
    }

    var throttleTimeMs = 0
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&topics)
    }
}
