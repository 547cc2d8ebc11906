struct ListTransactionsRequest: Message {
    var stateFilters: [String] = []
    var producerIDFilters: [Int] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.strings(&stateFilters)
        try fields.int64s(&producerIDFilters)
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
