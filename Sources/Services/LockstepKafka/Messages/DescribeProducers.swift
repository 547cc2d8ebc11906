struct DescribeProducersRequest: Message {
    struct Topic: Message {
        var name = ""
        var partitionIndexes: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.int32s(&partitionIndexes)
        }
    }

    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&topics)
    }
}

struct DescribeProducersResponse: Message {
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
        var errorMessage: String?
        var activeProducers: [Producer] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.errorCode(&errorCode)
            try fields.string(&errorMessage)
            try fields.array(&activeProducers)
        }
    }

    struct Producer: Message {
        var producerID = 0
        var producerEpoch = 0
        var lastSequence = -1
        var lastTimestamp = -1
        var coordinatorEpoch = 0
        var currentTxnStartOffset = -1

        mutating func code(_ fields: inout Fields) throws {
            try fields.int64(&producerID)
            try fields.int32(&producerEpoch)
            try fields.int32(&lastSequence)
            try fields.int64(&lastTimestamp)
            try fields.int32(&coordinatorEpoch)
            try fields.int64(&currentTxnStartOffset)
        }
    }

    var throttleTimeMs = 0
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&topics)
    }
}
