import Lockstep

/// A row of the table of settings. The readers, `docs/operating/settings.md` and `lockstep doctor` all come from that table.
package struct Setting: Sendable {
    /// The key in swift-configuration, which is the name of the property of `NodeConfiguration` where there is one.
    package let key: String
    /// The default, as an operator would write it; nil if it has no such form.
    package let fallback: String?
    package let form: String
    package let meaning: String
    /// Returns false for a text of the wrong form.
    let apply: @Sendable (String, inout NodeConfiguration) -> Bool

    /// The environment variable: `LOCKSTEP_JOIN_TIMEOUT` for `joinTimeout`.
    package var variable: String { "LOCKSTEP_" + key.map { $0.isUppercase ? "_\($0)" : $0.uppercased() }.joined() }
    package var isRequired: Bool { ["cluster", "name", "expecting"].contains(key) }
    var isSecret: Bool { key == "key" }

    private init<Value>(
        _ key: String, _ property: any WritableKeyPath<NodeConfiguration, Value> & Sendable,
        _ format: SettingFormat<Value>,
        default fallback: String? = nil, _ meaning: String
    ) {
        (self.key, self.fallback, self.form, self.meaning) = (key, fallback, format.form, meaning)
        apply = { text, configuration in
            guard let value = format.parse(text) else { return false }
            configuration[keyPath: property] = value
            return true
        }
    }

    /// All settings, in the order in which they are applied: some refine the one before, as `security` does `fabric`.
    package static let all: [Setting] = [
        Setting("cluster", \.cluster, Formats.name, "The cluster's name."),
        Setting("name", \.name, Formats.name, "The node's name, unique in its cluster."),
        Setting("expecting", \.expecting, Formats.count, "The number of nodes in the first view."),
        Setting("listen", \.listen, Formats.address.optional, "The address at which other hosts reach this node."),
        Setting("seeds", \.seeds, Formats.seeds, "The nodes to ask for the cluster, the same on all nodes."),
        Setting("fabric", \.fabric, Formats.fabric, default: "auto", "The transport between nodes."),
        Setting(
            "security", \.security, Formats.security, default: "tls",
            "The protection between hosts. The certificates are in FOLDER, or else in `/etc/lockstep/CLUSTER/NAME`."),
        Setting(
            "keyFile", \.key, Formats.path.map(ClusterKey.file),
            "The file with the cluster's key, of mode 600 or 400. Without a key, a node uses that of its user."),
        Setting("key", \.key, Formats.key, "The cluster's key itself, instead of a file. It is never shown."),
        Setting("dataDirectory", \.dataDirectory, Formats.path.optional, "The directory of the durable groups."),
        Setting(
            "monitoring", \.monitoring, Formats.address.map { .init(listen: $0) },
            "The HTTP address of health, metrics and the live page."),
        Setting(
            "monitoringAllowsStrangers", \.allowsStrangers, .choice(["true": true, "false": false]), default: "false",
            "Whether other hosts may read more than the health checks."),
        Setting(
            "role", \.role, .choice(["member": .member, "witness": .witness, "reader": .reader]), default: "member",
            "A witness only votes, and a reader only holds replicas."),
        Setting("labels", \.labels, Formats.labels, "The node's `zone`, `rack`, `host` and others, for placement."),
        Setting(
            "rejoin", \.rejoin, .choice(["never": .never, "automatically": .automatically]), default: "automatically",
            "Whether an excluded node comes back without a restart."),
        Setting("joinTimeout", \.joinTimeout, Formats.duration, default: "30s", "The longest wait for the cluster."),
        Setting("leaveTimeout", \.leaveTimeout, Formats.duration, default: "25s", "The longest time to hand over."),
        Setting("callTimeout", \.callTimeout, Formats.duration, default: "30s", "The longest wait of a call."),
        Setting(
            "failureTimeout", \.failureTimeout, Formats.duration, default: "100ms",
            "The silence after which a member is excluded."),
        Setting(
            "stallTimeout", \.stallTimeout, Formats.duration, default: "10s",
            "The time in one update after which the node leaves."),
        Setting(
            "diskTimeout", \.diskTimeout, Formats.duration, default: "5s",
            "The time in one write after which the node leaves."),
        Setting(
            "memoryLimitBytes", \.memoryLimitBytes, Formats.size.optional,
            "The memory at which the node refuses new updates. Without it, 80 % of its control group's limit."),
        Setting("ringBytes", \.ringBytes, Formats.size, default: "1MiB", "The size of a group's ring."),
        Setting("regionBytes", \.regionBytes, Formats.size, default: "1GiB", "The room for the rings of all groups."),
        Setting("pollers", \.pollers, Formats.pollers, default: "automatic", "The threads that run the groups."),
    ]
}

extension NodeConfiguration {
    fileprivate var allowsStrangers: Bool {
        get { monitoring?.allowsStrangers ?? false }
        set { monitoring?.allowsStrangers = newValue }
    }

    fileprivate var security: FabricChoice.Security {
        get { fabric.security ?? .tls() }
        set {
            switch fabric {
            case .auto: fabric = .auto(newValue)
            case .tcp: fabric = .tcp(newValue)
            case .verbs(let device, let port, _): fabric = .verbs(device: device, port: port, newValue)
            case .sharedMemory: break
            }
        }
    }
}
