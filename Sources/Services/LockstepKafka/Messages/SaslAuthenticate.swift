struct SaslAuthenticateRequest: Message {
    var authBytes: [UInt8] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.bytes(&authBytes)
    }
}

struct SaslAuthenticateResponse: Message {
    var errorCode = ErrorCode.none
    var errorMessage: String?
    var authBytes: [UInt8] = []
    var sessionLifetimeMs = 0

    mutating func code(_ fields: inout Fields) throws {
        try fields.errorCode(&errorCode)
        try fields.string(&errorMessage)
        try fields.bytes(&authBytes)
        if fields.version >= 1 { try fields.int64(&sessionLifetimeMs) }
    }
}
