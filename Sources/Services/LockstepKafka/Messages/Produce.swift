struct ProduceRequest: Message {
    struct Topic: Message {
        var topic = TopicReference()
        var partitionData: [Partition] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.topic(&topic, byIDSince: 13)
            try fields.array(&partitionData)
        }
    }

    struct Partition: Message {
        var index = 0
        var records: [UInt8] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&index)
            try fields.bytes(&records)
        }
    }

    var transactionalID: String?
    var acks = 0
    var timeoutMs = 0
    var topicData: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&transactionalID)
        try fields.int16(&acks)
        try fields.int32(&timeoutMs)
        try fields.array(&topicData)
    }
}

struct ProduceResponse: Message {
    struct Topic: Message {
        var topic = TopicReference()
        var partitionResponses: [Partition] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.topic(&topic, byIDSince: 13)
            try fields.array(&partitionResponses)
        }
    }

    struct Partition: Message {
        var index = 0
        var errorCode = ErrorCode.none
        var baseOffset = -1
        var logAppendTimeMs = -1
        var logStartOffset = -1
        var recordErrors: [RecordError] = []
        var errorMessage: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&index)
            try fields.errorCode(&errorCode)
            try fields.int64(&baseOffset)
            try fields.int64(&logAppendTimeMs)
            if fields.version >= 5 { try fields.int64(&logStartOffset) }
            if fields.version >= 8 { try fields.array(&recordErrors) }
            if fields.version >= 8 { try fields.string(&errorMessage) }
        }
    }

    struct RecordError: Message {
        var batchIndex = 0
        var batchIndexErrorMessage: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&batchIndex)
            try fields.string(&batchIndexErrorMessage)
        }
    }

    var responses: [Topic] = []
    var throttleTimeMs = 0

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&responses)
        try fields.int32(&throttleTimeMs)
    }
}
