struct FetchRequest: Message {
    struct Topic: Message {
        var topic = TopicReference()
        var partitions: [Partition] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.topic(&topic, byIDSince: 13)
            try fields.array(&partitions)
        }
    }

    struct Partition: Message {
        var partition = 0
        var currentLeaderEpoch = 0
        var fetchOffset = 0
        var lastFetchedEpoch = -1
        var logStartOffset = 0
        var partitionMaxBytes = 0

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partition)
            if fields.version >= 9 { try fields.int32(&currentLeaderEpoch) }
            try fields.int64(&fetchOffset)
            if fields.version >= 12 { try fields.int32(&lastFetchedEpoch) }
            if fields.version >= 5 { try fields.int64(&logStartOffset) }
            try fields.int32(&partitionMaxBytes)
        }
    }

    var replicaID = 0
    var maxWaitMs = 0
    var minBytes = 0
    var maxBytes = 0
    var isolationLevel = 0
    var sessionID = 0
    var sessionEpoch = 0
    var topics: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        if fields.version <= 14 { try fields.int32(&replicaID) }
        try fields.int32(&maxWaitMs)
        try fields.int32(&minBytes)
        try fields.int32(&maxBytes)
        try fields.int8(&isolationLevel)
        if fields.version >= 7 { try fields.int32(&sessionID) }
        if fields.version >= 7 { try fields.int32(&sessionEpoch) }
        try fields.array(&topics)
    }
}

struct FetchResponse: Message {
    struct Topic: Message {
        var topic = TopicReference()
        var partitions: [Partition] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.topic(&topic, byIDSince: 13)
            try fields.array(&partitions)
        }
    }

    struct Partition: Message {
        var partitionIndex = 0
        var errorCode = ErrorCode.none
        var highWatermark = -1
        var lastStableOffset = -1
        var logStartOffset = -1
        var abortedTransactions: [AbortedTransaction] = []
        var preferredReadReplica = -1
        var records: [[UInt8]] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.errorCode(&errorCode)
            try fields.int64(&highWatermark)
            try fields.int64(&lastStableOffset)
            if fields.version >= 5 { try fields.int64(&logStartOffset) }
            try fields.array(&abortedTransactions)
            if fields.version >= 11 { try fields.int32(&preferredReadReplica) }
            try fields.records(&records)
        }
    }

    struct AbortedTransaction: Message {
        var producerID = 0
        var firstOffset = 0

        mutating func code(_ fields: inout Fields) throws {
            try fields.int64(&producerID)
            try fields.int64(&firstOffset)
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var sessionID = 0
    var responses: [Topic] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        if fields.version >= 7 { try fields.errorCode(&errorCode) }
        if fields.version >= 7 { try fields.int32(&sessionID) }
        try fields.array(&responses)
    }
}
