struct CreateTopicsRequest: Message {
    struct Topic: Message {
        var name = ""
        var numPartitions = -1
        var replicationFactor = -1
        var assignments: [Assignment] = []
        var configs: [Config] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.int32(&numPartitions)
            try fields.int16(&replicationFactor)
            try fields.array(&assignments)
            try fields.array(&configs)
        }
    }

    struct Assignment: Message {
        var partitionIndex = 0
        var brokerIDs: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.int32s(&brokerIDs)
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

    var topics: [Topic] = []
    var timeoutMs = 0
    var validateOnly = false

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&topics)
        try fields.int32(&timeoutMs)
        if fields.version >= 1 { try fields.bool(&validateOnly) }
    }
}

struct CreateTopicsResponse: Message {
    struct Topic: Message {
        var name = ""
        var topicID = TopicID.zero
        var errorCode = ErrorCode.none
        var errorMessage: String?
        var numPartitions = -1
        var replicationFactor = -1
        var configs: [Config]?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            if fields.version >= 7 { try fields.uuid(&topicID) }
            try fields.errorCode(&errorCode)
            if fields.version >= 1 { try fields.string(&errorMessage) }
            if fields.version >= 5 { try fields.int32(&numPartitions) }
            if fields.version >= 5 { try fields.int16(&replicationFactor) }
            if fields.version >= 5 { try fields.array(&configs) }
        }
    }

    struct Config: Message {
        var name = ""
        var value: String?
        var readOnly = false
        var configSource = -1
        var isSensitive = false

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.string(&value)
            try fields.bool(&readOnly)
            try fields.int8(&configSource)
            try fields.bool(&isSensitive)
        }
    }

    var throttleTimeMs = 0
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 2 { try fields.int32(&throttleTimeMs) }
        try fields.array(&topics)
    }
}
