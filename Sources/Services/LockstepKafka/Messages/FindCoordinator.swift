struct FindCoordinatorRequest: Message {
    var key = ""
    var keyType = 0

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&key)
        if fields.version >= 1 { try fields.int8(&keyType) }
    }
}

struct FindCoordinatorResponse: Message {
    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var errorMessage: String?
    var nodeID = -1
    var host = ""
    var port = -1

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.errorCode(&errorCode)
        if fields.version >= 1 { try fields.string(&errorMessage) }
        try fields.int32(&nodeID)
        try fields.string(&host)
        try fields.int32(&port)
    }
}
