import LockstepFabric

/// The members that a client knows, and how to reach them.
struct ClientMap {
    /// The first and the longest pause between two attempts to reach a member.
    static let pauseMin: Int64 = 50_000_000
    private static let pauseMax: Int64 = 500_000_000

    private let cluster: String
    private let seeds: [NodeAddress]
    private var view: UInt64 = 0
    /// All members, in rank order.
    private(set) var all: [ClusterView.Member] = []
    private var localNames: Set<String> = []
    /// The time at which this host was last searched for members.
    private var lookedAt = Int64.min
    /// The addresses at which members were reached.
    private var met: [UInt64: ClientPlace] = [:]
    /// The addresses that members have reported, the latest first. A former member may be the one that comes back.
    private var addresses: [NodeAddress] = []
    private var failures: [ClientPlace: (count: Int, until: Int64)] = [:]

    init(cluster: String, seeds: [NodeAddress]) {
        self.cluster = cluster
        self.seeds = seeds
    }

    /// The members that groups may be called on.
    var members: [ClusterView.Member] { all.filter(\.role.hosts) }

    /// True once a member has reported a view.
    var isKnown: Bool { view > 0 }

    // MARK: - Members

    /// Records the addresses in the report of the member at `place`.
    mutating func note(_ report: ClientView, from place: ClientPlace) {
        met = met.filter { $0.value != place }
        met[report.speaker] = place
        let reported = report.nodes.compactMap(\.address)
        addresses = Array((reported + addresses.filter { !reported.contains($0) }).prefix(ControlLimit.membersMax))
        failures[place] = nil
    }

    /// Takes the view of the majority from the last reports of the connected members; returns true if the view changes.
    ///
    /// View numbers begin anew in each cluster. So they are compared with the number of the present view only while a
    /// member of that view reports a majority. A member without a majority can give the client its first view only.
    mutating func follow(_ reports: [ClientView]) -> Bool {
        let serving = reports.filter(\.hasMajority)
        let candidates = serving.isEmpty && !isKnown ? reports : serving
        guard let latest = candidates.max(by: { $0.number < $1.number }),
            latest.number > view || !serving.contains(where: { contains($0.speaker) })
        else { return false }
        view = latest.number
        all = latest.nodes.enumerated().map { rank, node in ClusterView.Member(node, rank: rank) }
        met = met.filter { contains($0.key) }
        if !all.allSatisfy({ met[$0.incarnation] != nil }) { lookAround() }
        return true
    }

    /// Returns true if an incarnation is a member of the view.
    func contains(_ incarnation: UInt64) -> Bool { all.contains { $0.incarnation == incarnation } }

    func isOnThisHost(_ member: ClusterView.Member) -> Bool {
        if case .local? = place(of: member) { true } else { false }
    }

    func place(of member: ClusterView.Member) -> ClientPlace? {
        if let place = met[member.incarnation] { return place }
        if localNames.contains(member.name) { return .local(ClientAddress(cluster: cluster, node: member.name)) }
        // Without seeds, the client has no means to trust other hosts.
        return seeds.isEmpty ? nil : member.address.map { .remote($0) }
    }

    /// Looks for members on this host, at most once per `pauseMin`, since the kernel lists all its sockets. A member is
    /// in the view before it listens for clients.
    mutating func lookAround() {
        guard lookedAt < now() - Self.pauseMin else { return }
        lookedAt = now()
        localNames = Set(ClientAddress.all(in: cluster).map(\.node))
    }

    /// Returns every address at which a member may listen.
    mutating func leads() -> [ClientPlace] {
        lookAround()
        let local = localNames.sorted().map { ClientPlace.local(ClientAddress(cluster: cluster, node: $0)) }
        let remote = seeds.isEmpty ? [] : (seeds + addresses).map(ClientPlace.remote)
        var seen: Set<ClientPlace> = []
        return (local + remote).filter { seen.insert($0).inserted }
    }

    // MARK: - Failures

    /// True if it is too early for another attempt.
    func rests(_ place: ClientPlace) -> Bool { failures[place].map { $0.until > now() } ?? false }

    /// True if the last attempt at an address has failed.
    func hasFailed(_ place: ClientPlace) -> Bool { failures[place] != nil }

    /// Returns true if an attempt has failed at each of the ``leads()``.
    mutating func hasTriedAll() -> Bool { leads().allSatisfy(hasFailed) }

    mutating func noteFailure(of place: ClientPlace) {
        // Members may come back under other names and addresses for ever.
        if failures.count > 4 * ControlLimit.membersMax { failures = failures.filter { $0.value.until > now() } }
        let count = failures[place]?.count ?? 0
        failures[place] = (count + 1, now() + min(Self.pauseMin << min(count, 10), Self.pauseMax))
    }
}

extension ClusterView.Member {
    /// Creates a member for a client, which has no fabric tables.
    init(_ node: MeshNode, rank: Int) { self.init(node, rank: rank, peer: Peer(rank)) }
}
