struct FindCoordinatorRequest: Message {
    var keyType = 0
    /// Before version 4 there is one key.
    var coordinatorKeys = [""]

    mutating func code(_ fields: inout Fields) throws {
        if fields.version <= 3 { try fields.string(&coordinatorKeys[0]) }
        if fields.version >= 1 { try fields.int8(&keyType) }
        if fields.version >= 4 { try fields.strings(&coordinatorKeys) }
    }
}

struct FindCoordinatorResponse: Message {
    struct Coordinator: Message {
        var key = ""
        var nodeID = -1
        var host = ""
        var port = -1
        var errorCode = ErrorCode.none
        var errorMessage: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&key)
            try fields.int32(&nodeID)
            try fields.string(&host)
            try fields.int32(&port)
            try fields.errorCode(&errorCode)
            try fields.string(&errorMessage)
        }
    }

    var throttleTimeMs = 0
    /// Before version 4 there is one coordinator.
    var coordinators = [Coordinator()]

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
        guard fields.version <= 3 else { return try fields.array(&coordinators) }
        try fields.errorCode(&coordinators[0].errorCode)
        if fields.version >= 1 { try fields.string(&coordinators[0].errorMessage) }
        try fields.int32(&coordinators[0].nodeID)
        try fields.string(&coordinators[0].host)
        try fields.int32(&coordinators[0].port)
    }
}
