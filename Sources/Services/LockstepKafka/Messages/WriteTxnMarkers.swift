struct WriteTxnMarkersRequest: Message {
    struct Marker: Message {
        var producerID = 0
        var producerEpoch = 0
        var transactionResult = false
        var topics: [Topic] = []
        var coordinatorEpoch = 0

        mutating func code(_ fields: inout Fields) throws {
            try fields.int64(&producerID)
            try fields.int16(&producerEpoch)
            try fields.bool(&transactionResult)
            try fields.array(&topics)
            try fields.int32(&coordinatorEpoch)
        }
    }

    struct Topic: Message {
        var name = ""
        var partitionIndexes: [Int] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.int32s(&partitionIndexes)
        }
    }

    var markers: [Marker] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&markers)
    }
}

struct WriteTxnMarkersResponse: Message {
    struct Marker: Message {
        var producerID = 0
        var topics: [TopicErrors] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int64(&producerID)
            try fields.array(&topics)
        }
    }

    var markers: [Marker] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&markers)
    }
}
