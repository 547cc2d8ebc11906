struct ListGroupsRequest: Message {
    var statesFilter: [String] = []
    var typesFilter: [String] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 4 { try fields.strings(&statesFilter) }
        if fields.version >= 5 { try fields.strings(&typesFilter) }
    }
}

struct ListGroupsResponse: Message {
    struct Group: Message {
        var groupID = ""
        var protocolType = ""
        var groupState = ""
        var groupType = ""

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&groupID)
            try fields.string(&protocolType)
            if fields.version >= 4 { try fields.string(&groupState) }
            if fields.version >= 5 { try fields.string(&groupType) }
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
