struct APIVersionsRequest: Message {
    var clientSoftwareName = ""
    var clientSoftwareVersion = ""

    mutating func code(_ fields: inout Fields) throws {
        if fields.version >= 3 { try fields.string(&clientSoftwareName) }
        if fields.version >= 3 { try fields.string(&clientSoftwareVersion) }
    }
}

struct APIVersionsResponse: Message {
    struct Versions: Message {
        var apiKey = 0
        var minVersion = 0
        var maxVersion = 0

        mutating func code(_ fields: inout Fields) throws {
            try fields.int16(&apiKey)
            try fields.int16(&minVersion)
            try fields.int16(&maxVersion)
        }
    }

    var errorCode = ErrorCode.none
    var apiKeys: [Versions] = []
    var throttleTimeMs = 0

    mutating func code(_ fields: inout Fields) throws {
        try fields.errorCode(&errorCode)
        try fields.array(&apiKeys)
        if fields.version >= 1 { try fields.int32(&throttleTimeMs) }
    }
}
