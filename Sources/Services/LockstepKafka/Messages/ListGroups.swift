struct ListGroupsRequest: Message {
    var statesFilter: [String] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 4 { try fields.strings(&statesFilter) }
    }
}

struct ListGroupsResponse: Message {
    struct Group: Message {
        var groupID = ""
        var protocolType = ""
        var groupState = ""

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&groupID)
            try fields.string(&protocolType)
            if fields.version >= 4 { try fields.string(&groupState) }
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var groups: [Group] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.errorCode(&errorCode)
        try fields.array(&groups)
    }
}
