struct JoinGroupRequest: Message {
    struct GroupProtocol: Message {
        var name = ""
        var metadata: [UInt8] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.bytes(&metadata)
        }
    }

    var groupID = ""
    var sessionTimeoutMs = 0
    var rebalanceTimeoutMs = 0
    var memberID = ""
    var groupInstanceID: String?
    var protocolType = ""
    var protocols: [GroupProtocol] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        try fields.int32(&sessionTimeoutMs)
        if fields.version >= 1 { try fields.int32(&rebalanceTimeoutMs) }
        try fields.string(&memberID)
        if fields.version >= 5 { try fields.string(&groupInstanceID) }
        try fields.string(&protocolType)
        try fields.array(&protocols)
    }
}

struct JoinGroupResponse: Message {
    struct Member: Message {
        var memberID = ""
        var groupInstanceID: String?
        var metadata: [UInt8] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&memberID)
            if fields.version >= 5 { try fields.string(&groupInstanceID) }
            try fields.bytes(&metadata)
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var generationID = -1
    var protocolType: String?
    var protocolName = ""
    var leader = ""
    var skipAssignment = false
    var memberID = ""
    var members: [Member] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 2 { try fields.int32(&throttleTimeMs) }
        try fields.errorCode(&errorCode)
        try fields.int32(&generationID)
        if fields.version >= 7 { try fields.string(&protocolType) }
        try fields.string(&protocolName)
        try fields.string(&leader)
        if fields.version >= 9 { try fields.bool(&skipAssignment) }
        try fields.string(&memberID)
        try fields.array(&members)
    }
}
