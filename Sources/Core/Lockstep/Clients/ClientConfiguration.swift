/// The settings that a client needs to find its cluster.
///
/// ```swift
/// var configuration = ClientConfiguration(cluster: "warehouse")
/// configuration.seeds = ["10.0.0.1:7400", "10.0.0.2:7400"]   // for members of other hosts
/// ```
public struct ClientConfiguration: Sendable, Hashable {
    /// The cluster's name, as in ``NodeConfiguration/cluster``.
    public var cluster: String
    /// The client's name, for logs, and for its certificate: it need not be unique.
    public var name = "client"
    /// A key from `lockstep credentials issue`, or the cluster key itself.
    public var key = ClusterKey.ofThisUser
    /// The addresses of any members on other hosts. The client learns of the other members from one that it reaches.
    /// Members of this host that share memory are found by the cluster's name.
    public var seeds: [NodeAddress] = []
    /// The protection of connections to other hosts; the same as the nodes have in ``NodeConfiguration/fabric``. With
    /// TLS, the client shows a certificate for ``name`` as a node does.
    public var security = FabricChoice.Security.tls()
    /// The time for which ``Client/connect(_:logger:)`` looks for a member.
    public var connectTimeout: Duration = .seconds(30)
    /// The time limit of a call, including all attempts.
    public var callTimeout: Duration = .seconds(30)
    /// The time for which the groups keep the session of a silent client: from a tenth of a second to a day. After
    /// that, the session ends, and the next call opens another session.
    public var sessionTimeout: Duration = .seconds(30)
    /// The time that a member may stay silent after a request before the client switches to another: at least 20
    /// milliseconds. Without requests, detection takes up to twice as long. The death of a process on this host is
    /// noticed at once.
    public var failureTimeout: Duration = .seconds(3)
    /// The number of a group's latest published changes that are kept for readers of ``Group/changes``.
    public var changesKept = 1024

    /// A configuration with the defaults for everything else.
    public init(cluster: String) { self.cluster = cluster }

    func check() throws(LockstepError) {
        try Self.require(
            NodeConfiguration.isName(cluster) && NodeConfiguration.isName(name),
            """
            `cluster` is "\(cluster)" and `name` is "\(name)"; each must be 1 to 64 of the characters \
            A-Z a-z 0-9 . _ -
            """
        )
        for (timeout, setting) in [(connectTimeout, "connectTimeout"), (callTimeout, "callTimeout")] {
            try Self.require(timeout > .zero, "`\(setting)` is \(timeout); it must be positive.")
        }
        try Self.require(
            ClientSessions.timeouts.contains(sessionTimeout.nanoseconds),
            "`sessionTimeout` is \(sessionTimeout); it must be 100 milliseconds to a day."
        )
        try Self.require(
            failureTimeout >= .milliseconds(20) && failureTimeout <= .seconds(30),
            "`failureTimeout` is \(failureTimeout); it must be 20 milliseconds to 30 seconds."
        )
        try Self.require(changesKept >= 1, "`changesKept` is \(changesKept); it must be 1 or more.")
        for seed in seeds {
            try Self.require(
                (1...65_535).contains(seed.port), "A seed needs a port from 1 to 65535, and \(seed) has none.")
        }
    }

    private static func require(_ condition: Bool, _ sentence: @autoclosure () -> String) throws(LockstepError) {
        guard condition else { throw LockstepError(.invalidConfiguration, sentence()) }
    }
}
