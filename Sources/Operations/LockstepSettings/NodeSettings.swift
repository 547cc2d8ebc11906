import Lockstep

/// The settings that an operator has given to a node. `docs/operating/settings.md` lists them.
///
/// ```swift
/// let node = try await Node.join(NodeSettings().configuration())
/// ```
public struct NodeSettings: Sendable {
    struct Value {
        let text: String
        /// The source, as it follows "from" in a sentence.
        let origin: String
        var isSecret = false

        func described(for setting: Setting) -> String {
            "\(setting.variable) from \(origin) is \(isSecret || setting.isSecret ? "a secret" : "\"\(text)\"")"
        }
    }

    /// The values that were given, by their variables.
    var values: [String: Value] = [:]
    /// The mistakes found in reading, which ``configuration()`` reports together with wrong values.
    var mistakes: [LockstepError] = []

    package var isEmpty: Bool { values.isEmpty && mistakes.isEmpty }

    package func isSet(_ variable: String) -> Bool { values[variable] != nil }

    /// The text of a variable; nil if it is not set.
    package subscript(variable: String) -> String? { values[variable]?.text }

    /// Gives a variable a value, unless the operator has set it.
    package mutating func fallBack(_ variable: String, to text: @autoclosure () -> String) {
        if !isSet(variable) { values[variable] = Value(text: text(), origin: "the program") }
    }

    /// Returns the configuration with these settings, and the defaults for the rest.
    ///
    /// - Throws: `LockstepError` with the code `invalidConfiguration`, and a line for each variable that is unknown, missing or
    ///   malformed. Bounds are checked after that, one at a time.
    public func configuration() throws(LockstepError) -> NodeConfiguration {
        let configuration = try apply(Setting.all)
        do {
            try configuration.check()
        } catch {
            throw LockstepError(
                error.code, Setting.all.reduce(error.message) { $0.replacing("`\($1.key)`", with: $1.variable) })
        }
        return configuration
    }

    /// Gives a configuration the address, the partition and the priority that these settings choose for RDMA.
    package func applyRDMASettings(to configuration: inout NodeConfiguration) throws(LockstepError) {
        let given = try apply(Setting.all.filter { $0.key.hasPrefix("rdma") })
        configuration.rdmaGidIndex = given.rdmaGidIndex
        configuration.rdmaPartitionKey = given.rdmaPartitionKey
        configuration.rdmaTrafficClass = given.rdmaTrafficClass
        configuration.rdmaServiceLevel = given.rdmaServiceLevel
    }

    /// Returns the configuration of a client. It takes the cluster, the name, the seeds, the security, the key, and the timeouts for
    /// joining, calls and failures from these settings. Only the cluster must be set.
    ///
    /// - Throws: `LockstepError` with the code `invalidConfiguration`, as ``configuration()`` does.
    public func clientConfiguration() throws(LockstepError) -> ClientConfiguration {
        let node = try apply(Setting.all.filter { $0.key == "cluster" || isSet($0.variable) })
        var client = ClientConfiguration(cluster: node.cluster)
        client.security = node.fabric.security ?? client.security
        client.seeds = node.seeds
        client.key = node.key
        client.connectTimeout = node.joinTimeout
        client.callTimeout = node.callTimeout
        if isSet("LOCKSTEP_NAME") { client.name = node.name }
        if isSet("LOCKSTEP_FAILURE_TIMEOUT") { client.failureTimeout = node.failureTimeout }
        return client
    }

    private func apply(_ settings: [Setting]) throws(LockstepError) -> NodeConfiguration {
        var configuration = NodeConfiguration(cluster: "", name: "", expecting: 0)
        var mistakes = mistakes + settings.compactMap { apply($0, to: &configuration) }
        if values["LOCKSTEP_KEY"] != nil, values["LOCKSTEP_KEY_FILE"] != nil {
            mistakes.append(
                LockstepError(.invalidConfiguration, "LOCKSTEP_KEY and LOCKSTEP_KEY_FILE are both set; remove one."))
        }
        guard mistakes.isEmpty else {
            throw LockstepError(.invalidConfiguration, mistakes.map(\.message).joined(separator: "\n"))
        }
        return configuration
    }

    /// Returns the mistake, if the setting cannot be applied.
    private func apply(_ setting: Setting, to configuration: inout NodeConfiguration) -> LockstepError? {
        guard let value = values[setting.variable] else {
            guard setting.isRequired else { return nil }
            return LockstepError(.invalidConfiguration, "\(setting.variable) is not set; it must be \(setting.form).")
        }
        if !value.text.isEmpty, setting.apply(value.text, &configuration) { return nil }
        return LockstepError(.invalidConfiguration, "\(value.described(for: setting)); it must be \(setting.form).")
    }
}

extension NodeSettings: CustomStringConvertible, CustomReflectable {
    /// A line for each setting, with its value and its source. Secrets are left out.
    public var description: String {
        Setting.all.map { setting in
            values[setting.variable]?.described(for: setting)
                ?? "\(setting.variable) is \(setting.fallback.map { "\($0) by default" } ?? "not set")"
        }.joined(separator: "\n")
    }

    /// An empty mirror, so that `dump` shows no secret.
    public var customMirror: Mirror { Mirror(self, children: []) }
}
