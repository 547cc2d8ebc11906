struct DescribeGroupsRequest: Message {
    var groups: [String] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.strings(&groups)
    }
}

struct DescribeGroupsResponse: Message {
    struct Group: Message {
        var errorCode = ErrorCode.none
        var errorMessage: String?
        var groupID = ""
        var groupState = ""
        var protocolType = ""
        var protocolData = ""
        var members: [Member] = []
        var authorizedOperations = Fields.omitted

        mutating func code(_ fields: inout Fields) throws {
            try fields.errorCode(&errorCode)
            if fields.version >= 6 { try fields.string(&errorMessage) }
            try fields.string(&groupID)
            try fields.string(&groupState)
            try fields.string(&protocolType)
            try fields.string(&protocolData)
            try fields.array(&members)
            if fields.version >= 3 { try fields.int32(&authorizedOperations) }
        }
    }

    struct Member: Message {
        var memberID = ""
        var groupInstanceID: String?
        var clientID = ""
        var clientHost = ""
        var memberMetadata: [UInt8] = []
        var memberAssignment: [UInt8] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&memberID)
            if fields.version >= 4 { try fields.string(&groupInstanceID) }
            try fields.string(&clientID)
            try fields.string(&clientHost)
            try fields.bytes(&memberMetadata)
            try fields.bytes(&memberAssignment)
        }
    }

    var throttleTimeMs = 0
    var groups: [Group] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.array(&groups)
    }
}
