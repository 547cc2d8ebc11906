struct DeleteTopicsRequest: Message {
    struct Topic: Message {
        var name: String?
        var topicID = TopicID.zero

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.uuid(&topicID)
        }
    }

    var topicNames: [String] = []
    var topics: [Topic] = []
    var timeoutMs = 0

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 6 { try fields.array(&topics) }
        if fields.version <= 5 { try fields.strings(&topicNames) }
        try fields.int32(&timeoutMs)
    }
}

struct DeleteTopicsResponse: Message {
    struct Topic: Message {
        var name: String?
        var topicID = TopicID.zero
        var errorCode = ErrorCode.none
        var errorMessage: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            if fields.version >= 6 { try fields.uuid(&topicID) }
            try fields.errorCode(&errorCode)
            if fields.version >= 5 { try fields.string(&errorMessage) }
        }
    }

    var throttleTimeMs = 0
    var responses: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        try fields.array(&responses)
    }
}
