import Lockstep
import LockstepStreams

// The requests that read and change the settings of topics.
extension Session {
    /// The `resource_type` of a topic.
    private static let topicResourceType = 2
    /// The `config_source` of a setting that belongs to one topic.
    private static let dynamicTopicConfig = 1
    /// The `config_operation` that resets a setting. The operation before it sets a value, and later operations edit a list.
    private static let deleteOperation = 1

    private func retention(of name: String) async throws -> Retention {
        guard let stream = try await log.describe([name]).first else { throw StreamError.noSuchStream(name) }
        return stream.retention
    }

    func describeConfigs(_ request: Request) async throws {
        let version = request.version
        let resources = try request.input.array { input in
            let resourceType = try input.int8()
            let resourceName = try input.string()
            let configurationKeys = try input.array { try $0.string() }
            return (resourceType, resourceName, configurationKeys)
        }

        request.writeThrottleTime()
        request.output.int32(resources.count)  // results
        for (resourceType, resourceName, configurationKeys) in resources {
            let settings = try await attempt {
                if resourceType == Self.topicResourceType { return try await retention(of: resourceName).settings }
                return [TopicSetting(name: "message.max.bytes", value: "\(RecordBatch.bytesMax)")]
            }
            var configs = settings.value ?? []
            // A request without keys asks for all settings.
            if !configurationKeys.isEmpty { configs.removeAll { !configurationKeys.contains($0.name) } }
            request.output.errorCode(settings.failure)
            request.output.errorMessage(settings.failure)
            request.output.int8(resourceType)
            request.output.string(resourceName)
            request.output.array(configs) { output, config in
                output.string(config.name)
                output.string(config.value)
                output.bool(false)  // read_only
                if version == 0 { output.bool(false) }  // is_default
                if version >= 1 { output.int8(Self.dynamicTopicConfig) }  // config_source
                output.bool(false)  // is_sensitive
                if version >= 1 { output.emptyArray() }  // synonyms
            }
        }
    }

    func incrementalAlterConfigs(_ request: Request) async throws {
        let resources = try request.input.array { input in
            let resourceType = try input.int8()
            let resourceName = try input.string()
            let configs = try input.array { input in
                let name = try input.string()
                let configOperation = try input.int8()
                let value = try input.optionalString()
                let setting = TopicSetting(name: name, value: configOperation == Self.deleteOperation ? nil : value)
                return (setting: setting, editsList: configOperation > Self.deleteOperation)
            }
            return (resourceType, resourceName, configs)
        }
        let validateOnly = try request.input.bool()

        request.writeThrottleTime()
        request.output.int32(resources.count)  // responses
        for (resourceType, resourceName, configs) in resources {
            let refusal = try await attempt {
                guard resourceType == Self.topicResourceType else {
                    throw Refusal(.invalidRequest, "Only the settings of topics can be changed.")
                }
                guard !configs.contains(where: \.editsList) else {
                    throw Refusal(.invalidConfig, "Set the whole value instead of a part.")
                }
                let changed = try await retention(of: resourceName).applying(configs.map(\.setting), quorum: quorum)
                if !validateOnly { try await log.setRetention(of: resourceName, to: changed) }
            }.failure
            request.output.errorCode(refusal)
            request.output.errorMessage(refusal)
            request.output.int8(resourceType)
            request.output.string(resourceName)
        }
    }
}
