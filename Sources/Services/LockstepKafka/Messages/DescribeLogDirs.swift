struct DescribeLogDirsRequest: Message {
    struct Topic: Message {
        var topic = ""
        var partitions: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&topic)
            try fields.int32s(&partitions)
        }
    }

    var topics: [Topic]?

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&topics)
    }
}

struct DescribeLogDirsResponse: Message {
    struct Directory: Message {
        var errorCode = ErrorCode.none
        var logDir = ""
        var topics: [Topic] = []
        var totalBytes = -1
        var usableBytes = -1

        mutating func code(_ fields: inout Fields) throws {
            try fields.errorCode(&errorCode)
            try fields.string(&logDir)
            try fields.array(&topics)
            if fields.version >= 4 { try fields.int64(&totalBytes) }
            if fields.version >= 4 { try fields.int64(&usableBytes) }
        }
    }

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
        var partitionSize = 0
        var offsetLag = 0
        var isFutureKey = false

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.int64(&partitionSize)
            try fields.int64(&offsetLag)
            try fields.bool(&isFutureKey)
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var results: [Directory] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        if fields.version >= 3 { try fields.errorCode(&errorCode) }
        try fields.array(&results)
    }
}
