struct AddPartitionsToTxnRequest: Message {
    struct Topic: Message {
        var name = ""
        var partitions: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.int32s(&partitions)
        }
    }

    var transactionalID = ""
    var producerID = 0
    var producerEpoch = 0
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&transactionalID)
        try fields.int64(&producerID)
        try fields.int16(&producerEpoch)
        try fields.array(&topics)
    }
}

struct AddPartitionsToTxnResponse: Message {
    var throttleTimeMs = 0
    var results: [TopicErrors] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&results)
    }
}
