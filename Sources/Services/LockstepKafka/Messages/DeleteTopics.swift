struct DeleteTopicsRequest: Message {
    var topicNames: [String] = []
    var timeoutMs = 0

    mutating func code(_ fields: inout Fields) throws {
        try fields.strings(&topicNames)
        try fields.int32(&timeoutMs)
    }
}

struct DeleteTopicsResponse: Message {
    struct Topic: Message {
        var name = ""
        var errorCode = ErrorCode.none

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.errorCode(&errorCode)
        }
    }

    var throttleTimeMs = 0
    var responses: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.array(&responses)
    }
}
