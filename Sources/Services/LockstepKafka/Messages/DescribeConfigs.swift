struct DescribeConfigsRequest: Message {
    struct Resource: Message {
        var resourceType = 0
        var resourceName = ""
        var configurationKeys: [String] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.int8(&resourceType)
            try fields.string(&resourceName)
            try fields.strings(&configurationKeys)
        }
    }

    var resources: [Resource] = []
    var includeSynonyms = false

    mutating func code(_ fields: inout Fields) throws {
        try fields.array(&resources)
        if fields.version >= 1 { try fields.bool(&includeSynonyms) }
    }
}

struct DescribeConfigsResponse: Message {
    struct Resource: Message {
        var errorCode = ErrorCode.none
        var errorMessage: String?
        var resourceType = 0
        var resourceName = ""
        var configs: [Config] = []

        mutating func code(_ fields: inout Fields) throws {
            try fields.errorCode(&errorCode)
            try fields.string(&errorMessage)
            try fields.int8(&resourceType)
            try fields.string(&resourceName)
            try fields.array(&configs)
        }
    }

    struct Config: Message {
        var name = ""
        var value: String?
        var readOnly = false
        var isDefault = false
        var configSource = 0
        var isSensitive = false
        var synonyms: [Synonym] = []
        var configType = 0
        var documentation: String?

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.string(&value)
            try fields.bool(&readOnly)
            if fields.version == 0 { try fields.bool(&isDefault) }
            if fields.version >= 1 { try fields.int8(&configSource) }
            try fields.bool(&isSensitive)
            if fields.version >= 1 { try fields.array(&synonyms) }
            if fields.version >= 3 { try fields.int8(&configType) }
            if fields.version >= 3 { try fields.string(&documentation) }
        }
    }

    struct Synonym: Message {
        var name = ""
        var value: String?
        var source = 0

        mutating func code(_ fields: inout Fields) throws {
            try fields.string(&name)
            try fields.string(&value)
            try fields.int8(&source)
        }
    }

    var throttleTimeMs = 0
    var results: [Resource] = []

    mutating func code(_ fields: inout Fields) throws {
        try fields.int32(&throttleTimeMs)
        try fields.array(&results)
    }
}
