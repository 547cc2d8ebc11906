import LockstepStreams

/// A request whose header has been read.
struct Request {
    struct Header: Message {
        var requestAPIKey = 0
        var requestAPIVersion = 0
        var correlationID = 0
        var clientID = ""

        mutating func code(_ fields: inout Fields) throws {
            try fields.int16(&requestAPIKey)
            try fields.int16(&requestAPIVersion)
            try fields.int32(&correlationID)
            try fields.string(&clientID)
        }
    }

    /// The position of the field `message_size` in a response, which counts the bytes after that field.
    private static let messageSize = 0..<4

    private(set) var header = Header()
    /// Nil if the server does not have the request or its version.
    private(set) var api: API?
    private var input: Fields

    init(_ frame: [UInt8]) throws {
        input = Fields(reading: frame)
        try header.code(&input)
        guard let api = API(rawValue: header.requestAPIKey), api.versions.contains(header.requestAPIVersion) else {
            return
        }
        self.api = api
        input.version = header.requestAPIVersion
        input.isFlexible = api.isFlexible(input.version)
        try input.taggedFields()
    }

    func body<Body: Message>() throws -> Body {
        var input = input
        var body = Body()
        try body.code(&input)
        return body
    }

    /// Returns the bytes of a response, in pieces.
    func frame(for response: some Message) throws -> [[UInt8]] {
        var output = Fields()
        var size = 0
        var correlationID = header.correlationID
        var response = response
        output.version = input.version
        output.isFlexible = input.isFlexible
        try output.int32(&size)
        try output.int32(&correlationID)
        // A client must be able to read this response before it knows the server's versions.
        if api != .apiVersions { try output.taggedFields() }
        try output.message(&response)
        var pieces = output.pieces
        size = pieces.reduce(0) { $0 + $1.count } - Self.messageSize.count
        pieces[0].overwrite(Self.messageSize, with: size)
        return pieces
    }
}
