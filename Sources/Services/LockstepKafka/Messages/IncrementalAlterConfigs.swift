struct IncrementalAlterConfigsRequest: Message {
    struct Resource: Message {
        var resourceType = 0
        var resourceName = ""
        var configs: [Config] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int8(&resourceType)
            try fields.string(&resourceName)
            try fields.array(&configs)
        }
    }

    struct Config: Message {
        var name = ""
        var configOperation = 0
        var value: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.int8(&configOperation)
            try fields.string(&value)
        }
    }

    var resources: [Resource] = []
    var validateOnly = false

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&resources)
        try fields.bool(&validateOnly)
    }
}

typealias IncrementalAlterConfigsResponse = AlterConfigsResponse
