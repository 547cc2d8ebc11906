struct ListTransactionsRequest: Message {
    var stateFilters: [String] = []
    var producerIDFilters: [Int] = []
    var durationFilter = -1

    mutating func code(_ fields: inout Fields) throws {
        try fields.strings(&stateFilters)
        try fields.int64s(&producerIDFilters)
        if fields.version >= 1 { try fields.int64(&durationFilter) }
    }
}

struct ListTransactionsResponse: Message {
    struct State: Message {
        var transactionalID = ""
        var producerID = 0
        var transactionState = ""

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&transactionalID)
            try fields.int64(&producerID)
            try fields.string(&transactionState)
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var unknownStateFilters: [String] = []
    var transactionStates: [State] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.errorCode(&errorCode)
        try fields.strings(&unknownStateFilters)
        try fields.array(&transactionStates)
    }
}
