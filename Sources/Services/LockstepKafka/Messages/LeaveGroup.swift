struct LeaveGroupRequest: Message {
    struct Member: Message {
        var memberID = ""
        var groupInstanceID: String?
        var reason: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&memberID)
            try fields.string(&groupInstanceID)
            if fields.version >= 5 { try fields.string(&reason) }
        }
    }

    var groupID = ""
    var memberID = ""
    var members: [Member] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&groupID)
        if (0...2).contains(fields.version) { try fields.string(&memberID) }
        if fields.version >= 3 { try fields.array(&members) }
    }
}

struct LeaveGroupResponse: Message {
    struct Member: Message {
        var memberID = ""
        var groupInstanceID: String?
        var errorCode = ErrorCode.none

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&memberID)
            try fields.string(&groupInstanceID)
            try fields.errorCode(&errorCode)
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var members: [Member] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.errorCode(&errorCode)
        if fields.version >= 3 { try fields.array(&members) }
    }
}
