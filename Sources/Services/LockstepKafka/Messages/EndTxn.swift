struct EndTxnRequest: Message {
    var transactionalID = ""
    var producerID = 0
    var producerEpoch = 0
    var committed = false

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&transactionalID)
        try fields.int64(&producerID)
        try fields.int16(&producerEpoch)
        try fields.bool(&committed)
    }
}

struct EndTxnResponse: Message {
    var throttleTimeMs = 0
    var errorCode = ErrorCode.none

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.errorCode(&errorCode)
    }
}
