struct HeartbeatRequest: Message {
    var groupID = ""
    var generationID = 0
    var memberID = ""
    var groupInstanceID: String?

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        try fields.int32(&generationID)
        try fields.string(&memberID)
        if fields.version >= 3 { try fields.string(&groupInstanceID) }
    }
}

struct HeartbeatResponse: Message {
    var throttleTimeMs = 0
    var errorCode = ErrorCode.none

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.errorCode(&errorCode)
    }
}
