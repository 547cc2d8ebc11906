struct InitProducerIDRequest: Message {
    var transactionalID: String?
    var transactionTimeoutMs = 0
    var producerID = -1
    var producerEpoch = -1

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&transactionalID)
        try fields.int32(&transactionTimeoutMs)
        if fields.version >= 3 { try fields.int64(&producerID) }
        if fields.version >= 3 { try fields.int16(&producerEpoch) }
    }
}

struct InitProducerIDResponse: Message {
    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var producerID = -1
    var producerEpoch = -1

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.errorCode(&errorCode)
        try fields.int64(&producerID)
        try fields.int16(&producerEpoch)
    }
}
