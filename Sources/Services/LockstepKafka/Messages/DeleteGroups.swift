struct DeleteGroupsRequest: Message {
    var groupsNames: [String] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.strings(&groupsNames)
    }
}

struct DeleteGroupsResponse: Message {
    struct Group: Message {
        var groupID = ""
        var errorCode = ErrorCode.none

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&groupID)
            try fields.errorCode(&errorCode)
        }
    }

    var throttleTimeMs = 0
    var results: [Group] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&results)
    }
}
