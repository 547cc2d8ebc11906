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
    var protocolType: String?
    var protocolName: String?
    var assignments: [Assignment] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        try fields.int32(&generationID)
        try fields.string(&memberID)
        if fields.version >= 3 { try fields.string(&groupInstanceID) }
        if fields.version >= 5 { try fields.string(&protocolType) }
        if fields.version >= 5 { try fields.string(&protocolName) }
        try fields.array(&assignments)
    }
}

struct SyncGroupResponse: Message {
    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var protocolType: String?
    var protocolName: String?
    var assignment: [UInt8] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.errorCode(&errorCode)
        if fields.version >= 5 { try fields.string(&protocolType) }
        if fields.version >= 5 { try fields.string(&protocolName) }
        try fields.bytes(&assignment)
    }
}
