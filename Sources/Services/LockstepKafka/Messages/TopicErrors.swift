/// The outcome for each partition of a topic, which several responses have.
struct TopicErrors: Message {
    struct Partition: Message {
        var partitionIndex = 0
        var errorCode = ErrorCode.none

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&partitionIndex)
            try fields.errorCode(&errorCode)
        }
    }

    var name = ""
    var partitions: [Partition] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&name)
        try fields.array(&partitions)
    }
}
