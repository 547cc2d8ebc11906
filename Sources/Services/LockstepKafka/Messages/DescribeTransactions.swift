struct DescribeTransactionsRequest: Message {
    var transactionalIDs: [String] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.strings(&transactionalIDs)
    }
}

struct DescribeTransactionsResponse: Message {
    struct State: Message {
        var errorCode = ErrorCode.none
        var transactionalID = ""
        var transactionState = ""
        var transactionTimeoutMs = 0
        var transactionStartTimeMs = -1
        var producerID = -1
        var producerEpoch = -1
        var topics: [Topic] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.errorCode(&errorCode)
            try fields.string(&transactionalID)
            try fields.string(&transactionState)
            try fields.int32(&transactionTimeoutMs)
            try fields.int64(&transactionStartTimeMs)
            try fields.int64(&producerID)
            try fields.int16(&producerEpoch)
            try fields.array(&topics)
        }
    }

    struct Topic: Message {
        var topic = ""
        var partitions: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&topic)
            try fields.int32s(&partitions)
        }
    }

    var throttleTimeMs = 0
    var transactionStates: [State] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&transactionStates)
    }
}
