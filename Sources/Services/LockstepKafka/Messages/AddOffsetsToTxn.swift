struct AddOffsetsToTxnRequest: Message {
    var transactionalID = ""
    var producerID = 0
    var producerEpoch = 0
    var groupID = ""

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&transactionalID)
        try fields.int64(&producerID)
        try fields.int16(&producerEpoch)
        try fields.string(&groupID)
    }
}

struct AddOffsetsToTxnResponse: Message {
    var throttleTimeMs = 0
    var errorCode = ErrorCode.none

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.errorCode(&errorCode)
    }
}
