import Lockstep
import LockstepStreams

// The requests that read and change settings.
extension Session {
    private enum ResourceType: Int { case topic = 2, broker = 4 }
    private enum ConfigSource: Int { case dynamicTopicConfig = 1, staticBrokerConfig = 4, defaultConfig = 5 }
    private enum ConfigOperation: Int { case set, delete, append, subtract }

    /// The most resources of one request, which allows for all topics. The answer for each is a hundred times its size.
    private static let resourcesMax = 11_000

    func describeConfigs(_ request: DescribeConfigsRequest) async throws -> DescribeConfigsResponse {
        guard request.resources.count <= Self.resourcesMax else { throw ByteReader.Malformed() }
        let roster = try await broker.roster()
        let topics = try await streams.topics(request.resources.map(\.resourceName))
        var response = DescribeConfigsResponse()
        for resource in request.resources {
            let layers = try await attempt { try settings(of: resource, topics[resource.resourceName], roster) }
            let names = Set(layers.value?.flatMap(\.values.keys) ?? []).filter {
                resource.configurationKeys.isEmpty || resource.configurationKeys.contains($0)
            }
            let configs = names.sorted().map { name in
                let synonyms = (layers.value ?? []).compactMap { source, values in
                    values[name].map { DescribeConfigsResponse.Synonym(name: name, value: $0, source: source.rawValue) }
                }
                let source = ConfigSource(rawValue: synonyms[0].source)
                return DescribeConfigsResponse.Config(
                    name: name, value: synonyms[0].value, readOnly: source == .staticBrokerConfig,
                    isDefault: source == .defaultConfig, configSource: synonyms[0].source,
                    synonyms: request.includeSynonyms ? synonyms : [])
            }
            response.results.append(
                .init(
                    errorCode: layers.code, errorMessage: layers.failure?.message, resourceType: resource.resourceType,
                    resourceName: resource.resourceName, configs: configs))
        }
        return response
    }

    /// Returns all settings of a topic that was created with some settings of its own.
    func configs(ofNewTopic own: [String: String], _ roster: Roster) -> [CreateTopicsResponse.Config] {
        defaults(roster).merging(own) { $1 }.sorted { $0.key < $1.key }.map { name, value in
            let source: ConfigSource = own[name] == nil ? .defaultConfig : .dynamicTopicConfig
            return .init(name: name, value: value, configSource: source.rawValue)
        }
    }

    private func defaults(_ roster: Roster) -> [String: String] {
        TopicSettings.defaults.merging(["min.insync.replicas": "\(roster.quorum)"]) { $1 }
    }

    /// Returns the settings of a resource by their sources. The first source that has a setting decides.
    private func settings(of resource: DescribeConfigsRequest.Resource, _ topic: Topic?, _ roster: Roster) throws -> [(
        source: ConfigSource, values: [String: String]
    )] {
        let defaults = defaults(roster)
        switch ResourceType(rawValue: resource.resourceType) {
        case .topic:
            if !maySee(resource.resourceName) { try check(.read(topic: resource.resourceName)) }
            guard let topic else { throw StreamError.noSuchStream(resource.resourceName) }
            return [(.dynamicTopicConfig, topic.settings.own), (.defaultConfig, defaults)]
        case .broker:
            var values = [
                "auto.create.topics.enable": "\(broker.createsTopics)",
                "default.replication.factor": "\(roster.replicaCount)", "delete.topic.enable": "true",
                "num.partitions": "\(broker.defaultPartitionCount)",
            ]
            values["message.max.bytes"] = defaults["max.message.bytes"]
            for name in ["compression.type", "min.insync.replicas"] { values[name] = defaults[name] }
            for name in [
                "cleanup.policy", "message.timestamp.type", "retention.bytes", "retention.ms", "segment.bytes",
            ] { values["log.\(name)"] = defaults[name] }
            return [(.staticBrokerConfig, values)]
        case nil: throw Refusal(.invalidRequest, "Only topics and brokers have settings.")
        }
    }

    /// Throws if a topic asks for more replicas in sync than a write needs.
    func check(settings: [String: String], _ roster: Roster) throws {
        guard let text = settings["min.insync.replicas"], Int(text).map({ $0 <= roster.quorum }) != true else { return }
        throw Refusal(
            .invalidConfig,
            "min.insync.replicas is \"\(text)\", but writes succeed with a majority of the replicas. Set 1 to \(roster.quorum)."
        )
    }

    func alterConfigs(_ request: AlterConfigsRequest) async throws -> AlterConfigsResponse {
        var response = AlterConfigsResponse()
        for resource in request.resources {
            let answer = try await alter(
                resource.resourceName, ofType: resource.resourceType, isTrial: request.validateOnly
            ) { own in
                own = Dictionary(resource.configs.map { ($0.name, $0.value ?? "") }) { $1 }
            }
            response.responses.append(answer)
        }
        return response
    }

    func incrementalAlterConfigs(_ request: IncrementalAlterConfigsRequest) async throws
        -> IncrementalAlterConfigsResponse
    {
        var response = IncrementalAlterConfigsResponse()
        for resource in request.resources {
            let answer = try await alter(
                resource.resourceName, ofType: resource.resourceType, isTrial: request.validateOnly
            ) { own in
                for config in resource.configs {
                    own[config.name] = try Self.value(
                        after: config, own[config.name] ?? TopicSettings.defaults[config.name])
                }
            }
            response.responses.append(answer)
        }
        return response
    }

    private static func value(after config: IncrementalAlterConfigsRequest.Config, _ present: String?) throws -> String?
    {
        func parts(_ list: String?) -> Set<Substring> { Set(list?.split { $0 == "," || $0 == " " } ?? []) }
        let isList = config.name == "cleanup.policy"
        return switch ConfigOperation(rawValue: config.configOperation) {
        case .set: config.value ?? ""
        // An unknown name stays, so that it is refused.
        case .delete: present == nil ? "" : nil
        case .append where isList: parts(present).union(parts(config.value)).sorted().joined(separator: ",")
        case .subtract where isList: parts(present).subtracting(parts(config.value)).sorted().joined(separator: ",")
        default: throw Refusal(.invalidConfig, "\(config.name) is no list. Set the whole value.")
        }
    }

    private func alter(
        _ name: String, ofType type: Int, isTrial: Bool, _ change: (inout [String: String]) throws -> Void
    ) async throws -> AlterConfigsResponse.Resource {
        let outcome = try await attempt {
            guard ResourceType(rawValue: type) == .topic else {
                throw Refusal(.invalidRequest, "Only the settings of topics can be changed.")
            }
            try check(.manage(topic: name))
            let roster = try await broker.roster()
            try await streams.configure(name, isTrial: isTrial) { own in
                let former = own
                try change(&own)
                try check(settings: own.filter { former[$0] != $1 }, roster)
            }
        }
        return .init(
            errorCode: outcome.code, errorMessage: outcome.failure?.message, resourceType: type, resourceName: name)
    }
}
