import Lockstep
import LockstepMonitoring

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
    var isSecret: Bool { ["key", "monitoringPassword"].contains(key) }

    private init<Value>(
        _ key: String, _ property: any WritableKeyPath<NodeConfiguration, Value> & Sendable,
        _ format: SettingFormat<Value>,
        default fallback: String? = nil, _ meaning: String
    ) {
        self.key = key
        self.fallback = fallback
        self.form = format.form
        self.meaning = meaning
        apply = { text, configuration in
            guard let value = format.parse(text) else { return false }
            configuration[keyPath: property] = value
            return true
        }
    }

    /// All settings, in the order in which they are applied: some refine the one before, as `security` does `fabric`.
    package static let all: [Setting] = [
        Setting("cluster", \.cluster, Formats.name, "The name of the cluster, the same on all nodes."),
        Setting("name", \.name, Formats.name, "The name of this node, unique in its cluster."),
        Setting("expecting", \.expecting, Formats.count, "The number of nodes that found the cluster together."),
        Setting("listen", \.listen, Formats.address.optional, "The address at which other hosts reach this node."),
        Setting(
            "seeds", \.seeds, Formats.seeds,
            "The addresses of the voters, at which a node looks for its cluster; the same list on all nodes."),
        Setting("fabric", \.fabric, Formats.fabric, default: "auto", "The transport between nodes."),
        Setting(
            "security", \.security, Formats.security, default: "tls",
            "The encryption between hosts. FOLDER has the certificates; the default is `/etc/lockstep/CLUSTER/NAME`."),
        Setting(
            "keyFile", \.key, Formats.path.map(ClusterKey.file),
            "The file with the cluster key, with mode 600 or 400. If no key is set, the node uses its user's key."),
        Setting("key", \.key, Formats.key, "The cluster key as text, instead of a key file. It is never printed."),
        Setting(
            "formerKeyFile", \.key.formerFile, Formats.path.optional,
            "The file with the former cluster key, which is accepted too while the key changes."),
        Setting(
            "dataDirectory", \.dataDirectory, Formats.path.optional,
            "The directory for the write-ahead log and the snapshots of durable groups."),
        Setting(
            "mirror", \.mirror, Formats.mirror.optional,
            "The fence between this cluster and its mirror in another region. If not set, no mirror can follow the cluster."
        ),
        Setting(
            "monitoring", \.monitoring, Formats.address.map { .init(listen: $0) },
            "The address of the HTTP port for health checks, metrics and the live page."),
        Setting(
            "monitoringPassword", \.monitoringPassword, Formats.password.optional,
            "The password with which other hosts may read the metrics and the live page. It is never printed."),
        Setting(
            "role", \.role, .choice(["member": .member, "witness": .witness, "reader": .reader]), default: "member",
            "A member holds replicas and may vote, a witness only votes, and a reader only holds replicas."),
        Setting(
            "labels", \.labels, Formats.labels,
            "The labels by which replicas are placed, such as `zone`, `rack` and `host`."),
        Setting(
            "rejoin", \.rejoin, .choice(["never": .never, "automatically": .automatically]), default: "automatically",
            "Whether a node that the other members have excluded joins again without a restart."),
        Setting(
            "joinTimeout", \.joinTimeout, Formats.duration, default: "30s",
            "How long a starting node waits for the other nodes before it gives up."),
        Setting(
            "leaveTimeout", \.leaveTimeout, Formats.duration, default: "25s",
            "How long a node may take to hand over its state and leave after `SIGTERM`."),
        Setting(
            "callTimeout", \.callTimeout, Formats.duration, default: "30s",
            "How long a call waits for its result before it throws."),
        Setting(
            "failureTimeout", \.failureTimeout, Formats.duration, default: "100ms",
            "How long a member may be silent before the other members exclude it."),
        Setting(
            "lagLimit", \.lagLimit, Formats.duration, default: "20ms",
            "How far a member may be behind the majority before it counts as slow."),
        Setting(
            "quarantineTime", \.quarantineTime, Formats.duration, default: "10s",
            "How long a node stays out after its first demotion."),
        Setting(
            "stallTimeout", \.stallTimeout, Formats.duration, default: "10s",
            "How long one update may block a poller before the node leaves the cluster."),
        Setting(
            "recoveryWindow", \.recoveryWindow, Formats.duration.optional,
            "How long the node keeps all history, so that `lockstep restore --until` can undo a mistake."),
        Setting(
            "diskTimeout", \.diskTimeout, Formats.duration, default: "5s",
            "How long one write to the disk may take before the node leaves the cluster."),
        Setting(
            "memoryLimitBytes", \.memoryLimitBytes, Formats.size.optional,
            "The resident memory at which the node refuses new updates. If not set, 80 % of the cgroup's limit."),
        Setting(
            "storageMemoryBytes", \.storageMemoryBytes, Formats.size.optional,
            "The memory for the cache and the recent changes of stored maps. If not set, a quarter of the memory limit, or 256MiB."
        ),
        Setting(
            "reads", \.reads, .choice(["leased": .leased, "ordered": .ordered]), default: "leased",
            "Whether reads by key rely on the node's lease, or take a round. Use `ordered` if a host's clock may stand still."
        ),
        Setting(
            "ringBytes", \.ringBytes, Formats.size, default: "1MiB",
            "The size of each group's send buffer (ring), a power of two. A call above a quarter of it is a large call."
        ),
        Setting(
            "valueLimitBytes", \.valueLimitBytes, Formats.size, default: "256MiB",
            "The largest encoded size of a call or a result, from 64KiB to 1GiB."),
        Setting(
            "bufferPoolBytes", \.bufferPoolBytes, Formats.size, default: "512MiB",
            "The most shared memory in which the node spreads large calls. Calls that find no room travel in parts."),
        Setting(
            "regionBytes", \.regionBytes, Formats.size, default: "1GiB",
            "The most shared memory that the node may use for the rings of all its groups."),
        Setting(
            "pollers", \.pollers, Formats.pollers, default: "automatic",
            "The number or the NUMA nodes of the threads that move messages and run replicas."),
        Setting(
            "spinTime", \.spinTime, Formats.duration.optional,
            "How long a poller with a core of its own polls before it sleeps. If not set, 100ms over RDMA, and otherwise 0.1 ms."
        ),
        Setting(
            "rdmaGidIndex", \.rdmaGidIndex, Formats.count.optional,
            "The index of the RDMA port's address, from 0 to 255. If not set, the node chooses an address."),
        Setting(
            "rdmaPartitionKey", \.rdmaPartitionKey, Formats.hexadecimal.optional,
            "The key of the InfiniBand partition. If not set, the node uses the highest key of its port."),
        Setting(
            "rdmaTrafficClass", \.rdmaTrafficClass, Formats.count.optional,
            "The traffic class of RDMA packets, from 0 to 255. If not set, the route decides."),
        Setting(
            "rdmaServiceLevel", \.rdmaServiceLevel, Formats.count.optional,
            "The service level of RDMA packets, from 0 to 15, or to 7 on RoCE. If not set, the route decides."),
    ]
}

extension NodeConfiguration {
    fileprivate var monitoringPassword: String? {
        get { monitoring?.password }
        set { monitoring?.password = newValue }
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
