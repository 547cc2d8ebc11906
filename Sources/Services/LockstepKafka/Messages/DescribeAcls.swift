struct DescribeAclsRequest: Message {
    var resourceTypeFilter = 0
    var resourceNameFilter: String?

    mutating func code(_ fields: inout Fields) throws {
        try fields.int8(&resourceTypeFilter)
        try fields.string(&resourceNameFilter)
    }
}

struct DescribeAclsResponse: Message {
    struct Resource: Message {
        var resourceType = 0
        var resourceName = ""

        mutating func code(_ fields: inout Fields) throws {
            try fields.int8(&resourceType)
            try fields.string(&resourceName)
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var errorMessage: String?
    var resources: [Resource] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.errorCode(&errorCode)
        try fields.string(&errorMessage)
        try fields.array(&resources)
    }
}
