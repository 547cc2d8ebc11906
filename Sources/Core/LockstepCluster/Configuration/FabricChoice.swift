/// The transport between the nodes of a cluster. A transport requested by name is used, or joining fails.
public enum FabricChoice: Sendable, Hashable {
    /// Shared memory between nodes of one host, and TCP between hosts. Nodes that have neither ``NodeConfiguration/listen`` nor
    /// ``NodeConfiguration/seeds`` are all on one host.
    ///
    /// RDMA traffic is not encrypted, so only `.auto(.plaintext)` uses RDMA between hosts, where both nodes have a device that
    /// reaches the other. The log and `lockstep status` say which transport connects two nodes, and why.
    case auto(Security = .tls())
    /// Memory that the processes of one host share: they need no address and no port.
    case sharedMemory
    /// TCP, between nodes of any hosts, which need ``NodeConfiguration/listen`` and ``NodeConfiguration/seeds``; with
    /// TLS, unless plaintext is requested explicitly.
    ///
    /// ```swift
    /// configuration.fabric = .tcp()
    /// ```
    case tcp(Security = .tls())
    /// RDMA (InfiniBand or RoCE v2), between nodes of any hosts, which need ``NodeConfiguration/listen`` and
    /// ``NodeConfiguration/seeds``: they agree on their devices' settings over connections that `Security` protects.
    /// The devices' traffic is not encrypted, so their network has to be yours alone. The rings that are in use are locked in memory.
    ///
    /// Without a device, the library for it, or enough memory that may be locked, joining fails, and the error names
    /// the fix; `lockstep doctor` reports it in advance.
    ///
    /// ```swift
    /// configuration.fabric = .verbs()
    /// ```
    ///
    /// - Parameters:
    ///   - device: The device, such as `mlx5_0`. If nil, one is chosen: one that has the address of
    ///     ``NodeConfiguration/listen``, if there is one.
    ///   - port: The device's port, from 1; any if nil.
    case verbs(device: String? = nil, port: Int? = nil, Security = .tls())

    /// The protection of connections in transit.
    public enum Security: Sendable, Hashable {
        /// TLS 1.3, in which both sides show a certificate of the cluster's own authority. `lockstep certificate` makes
        /// them.
        ///
        /// All nodes must have the same setting. A node that shows no certificate, one of another authority, cluster or
        /// node, or one that is not valid now, is turned away: its own ``Node/join(_:logger:progress:)`` throws
        /// ``LockstepError/Code/invalidConfiguration``, the log of the node that it has called says why, and the
        /// cluster goes on.
        ///
        /// The package's trait `TLS` is needed: in a program that was built without it, nodes of several hosts and their
        /// clients have to ask for ``plaintext`` by name.
        case tls(Certificate = .ofThisHost)
        /// No protection: nodes still have to prove that they know the cluster's key, but an attacker who can read or
        /// change network traffic can read or change their messages. For networks that are yours alone.
        case plaintext
    }
}

extension FabricChoice {
    /// The protection of connections between hosts; nil if there are none.
    package var security: Security? {
        switch self {
        case .auto(let security), .tcp(let security), .verbs(_, _, let security): security
        case .sharedMemory: nil
        }
    }

    /// True if RDMA, which encrypts nothing, was asked for by name or is allowed by ``Security/plaintext``.
    package var allowsRDMA: Bool {
        switch self {
        case .verbs, .auto(.plaintext): true
        case .auto(.tls), .tcp, .sharedMemory: false
        }
    }

    /// True if nodes of one host share memory.
    package var sharesMemory: Bool {
        switch self {
        case .auto, .sharedMemory: true
        case .tcp, .verbs: false
        }
    }
}

extension FabricChoice: CustomStringConvertible {
    /// The choice of fabric, in words.
    public var description: String {
        switch self {
        case .auto(.plaintext): "shared memory on one host, RDMA where it leads or TCP without encryption between hosts"
        case .auto(let security): "shared memory on one host, TCP \(security) between hosts"
        case .sharedMemory: "shared memory"
        case .tcp(let security): "TCP \(security)"
        case .verbs(let device, let port, let security):
            "RDMA\(device.map { " by \($0)" } ?? "")\(port.map { " port \($0)" } ?? ""), agreed on \(security)"
        }
    }
}

extension FabricChoice.Security: CustomStringConvertible {
    /// The kind of protection, in words.
    public var description: String {
        switch self {
        case .tls: "with TLS"
        case .plaintext: "without encryption"
        }
    }
}
