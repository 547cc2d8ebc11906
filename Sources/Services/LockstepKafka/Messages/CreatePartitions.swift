struct CreatePartitionsRequest: Message {
    struct Topic: Message {
        var name = ""
        var count = 0
        var assignments: [Assignment] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.int32(&count)
            try fields.array(&assignments)
        }
    }

    struct Assignment: Message {
        var brokerIDs: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32s(&brokerIDs)
        }
    }

    var topics: [Topic] = []
    var timeoutMs = 0
    var validateOnly = false

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&topics)
        try fields.int32(&timeoutMs)
        try fields.bool(&validateOnly)
    }
}

struct CreatePartitionsResponse: Message {
    struct Topic: Message {
        var name = ""
        var errorCode = ErrorCode.none
        var errorMessage: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.errorCode(&errorCode)
            try fields.string(&errorMessage)
        }
    }

    var throttleTimeMs = 0
    var results: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&results)
    }
}
