import LockstepFabric

/// The members that a client knows, and how to reach them.
struct ClientMap {
    /// The first and the longest pause between two attempts to reach a member.
    static let pauseMin: Int64 = 50_000_000
    private static let pauseMax: Int64 = 2_000_000_000

    private let cluster: String
    private let seeds: [NodeAddress]
    private var view: UInt64 = 0
    /// All members, in rank order.
    private(set) var all: [View.Member] = []
    private var localNames: Set<String> = []
    /// The time at which this host was last searched for members.
    private var lookedAt = Int64.min
    /// The addresses at which members were reached.
    private var met: [UInt64: ClientPlace] = [:]
    private var failures: [ClientPlace: (count: Int, until: Int64)] = [:]

    init(cluster: String, seeds: [NodeAddress]) { (self.cluster, self.seeds) = (cluster, seeds) }

    /// The members that groups may be called on.
    var members: [View.Member] { all.filter(\.role.hosts) }

    /// True once a member has reported a view.
    var isKnown: Bool { view > 0 }

    // MARK: - Members

    /// Records the view reported by the member connected at `place`; returns false if the view is not newer.
    mutating func take(_ nodes: [MeshNode], of number: UInt64, on place: ClientPlace, _ speaker: UInt64) -> Bool {
        met[speaker] = place
        guard number > view else { return false }
        view = number
        all = nodes.enumerated().map { rank, node in View.Member(node, rank: rank) }
        met = met.filter { member, _ in all.contains { $0.incarnation == member } }
        if !all.allSatisfy({ met[$0.incarnation] != nil }) { lookAround() }
        return true
    }

    /// Forgets the view number when no member is connected: the cluster may have restarted.
    mutating func forget() { view = 0 }

    func isOnThisHost(_ member: View.Member) -> Bool {
        if case .local? = place(of: member) { true } else { false }
    }

    func place(of member: View.Member) -> ClientPlace? {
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
        let known = all.compactMap(\.address).map(ClientPlace.remote)
        let remote = seeds.isEmpty ? [] : seeds.map(ClientPlace.remote) + known
        var seen: Set<ClientPlace> = []
        return (local + remote).filter { seen.insert($0).inserted }
    }

    // MARK: - Failures

    /// True if it is too early for another attempt.
    func rests(_ place: ClientPlace) -> Bool { failures[place].map { $0.until > now() } ?? false }

    mutating func noteFailure(of place: ClientPlace) {
        let count = failures[place]?.count ?? 0
        failures[place] = (count + 1, now() + min(Self.pauseMin << min(count, 10), Self.pauseMax))
    }

    mutating func noteSuccess(of place: ClientPlace) { failures[place] = nil }
}

extension View.Member {
    /// Creates a member for a client, which has no fabric tables.
    init(_ node: MeshNode, rank: Int) { self.init(node, rank: rank, peer: Peer(rank)) }
}
