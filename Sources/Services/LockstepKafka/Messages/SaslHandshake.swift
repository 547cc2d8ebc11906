struct SaslHandshakeRequest: Message {
    var mechanism = ""

    mutating func code(_ fields: inout Fields) throws {
        try fields.string(&mechanism)
    }
}

struct SaslHandshakeResponse: Message {
    var errorCode = ErrorCode.none
    var mechanisms: [String] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.errorCode(&errorCode)
        try fields.strings(&mechanisms)
    }
}
