struct SyncGroupRequest: Message {
    struct Assignment: Message {
        var memberID = ""
        var assignment: [UInt8] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&memberID)
            try fields.bytes(&assignment)
        }
    }

    var groupID = ""
    var generationID = 0
    var memberID = ""
    var groupInstanceID: String?
    var assignments: [Assignment] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        try fields.int32(&generationID)
        try fields.string(&memberID)
        if fields.version >= 3 { try fields.string(&groupInstanceID) }
        try fields.array(&assignments)
    }
}

struct SyncGroupResponse: Message {
    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var assignment: [UInt8] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.errorCode(&errorCode)
        try fields.bytes(&assignment)
    }
}
