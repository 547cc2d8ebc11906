struct DescribeClusterRequest: Message {
    var includeClusterAuthorizedOperations = false
    var endpointType = 1

    mutating func code(_ fields: inout Fields) throws {
        try fields.bool(&includeClusterAuthorizedOperations)
        if fields.version >= 1 { try fields.int8(&endpointType) }
    }
}

struct DescribeClusterResponse: Message {
    struct Broker: Message {
        var brokerID = 0
        var host = ""
        var port = 0
        var rack: String?
        var isFenced = false

        mutating func code(_ fields: inout Fields) throws {
            try fields.int32(&brokerID)
            try fields.string(&host)
            try fields.int32(&port)
            try fields.string(&rack)
            if fields.version >= 2 { try fields.bool(&isFenced) }
        }
    }

    var throttleTimeMs = 0
    var errorCode = ErrorCode.none
    var errorMessage: String?
    var endpointType = 1
    var clusterID = ""
    var controllerID = -1
    var brokers: [Broker] = []
    var clusterAuthorizedOperations = Fields.omitted

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.errorCode(&errorCode)
        try fields.string(&errorMessage)
        if fields.version >= 1 { try fields.int8(&endpointType) }
        try fields.string(&clusterID)
        try fields.int32(&controllerID)
        try fields.array(&brokers)
        try fields.int32(&clusterAuthorizedOperations)
    }
}
