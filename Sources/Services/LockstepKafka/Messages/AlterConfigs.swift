struct AlterConfigsRequest: Message {
    struct Resource: Message {
        var resourceType = 0
        var resourceName = ""
        var configs: [Config] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int8(&resourceType)
            try fields.string(&resourceName)
            try fields.array(&configs)
        }
    }

    struct Config: Message {
        var name = ""
        var value: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.string(&value)
        }
    }

    var resources: [Resource] = []
    var validateOnly = false

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&resources)
        try fields.bool(&validateOnly)
    }
}

struct AlterConfigsResponse: Message {
    struct Resource: Message {
        var errorCode = ErrorCode.none
        var errorMessage: String?
        var resourceType = 0
        var resourceName = ""

        mutating func code(_ fields: inout Fields) throws {
            try fields.errorCode(&errorCode)
            try fields.string(&errorMessage)
            try fields.int8(&resourceType)
            try fields.string(&resourceName)
        }
    }

    var throttleTimeMs = 0
    var responses: [Resource] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&responses)
    }
}
