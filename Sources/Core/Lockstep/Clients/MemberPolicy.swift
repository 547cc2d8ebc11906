extension Client {
    /// The rule that chooses the member that a client calls. If that member cannot be reached, has no majority, or has no
    /// replica of the group, the same rule chooses the next one.
    ///
    /// Calls that wait for each other keep their order whatever the policy. The calls of a pipeline keep it with a policy
    /// that stays with a member as long as it lives: ``first``, ``nearest``, ``key(_:)`` and ``named(_:)``.
    public enum MemberPolicy: Sendable, Hashable {
        /// The member of the lowest rank.
        case first
        /// A random member for each call.
        case random
        /// The next member in turn for each call.
        case roundRobin
        /// A member of this host; if there is none, the one that answered fastest when the client connected with it.
        case nearest
        /// The member that a key maps to, the same for all clients. Only a few keys move when members join or leave.
        case key(String)
        /// The member of this name, and no other.
        case named(String)
    }
}

extension Client.MemberPolicy {
    /// True if the updates of a pipeline run in the order in which they were begun.
    public var keepsOrder: Bool { self != .random && self != .roundRobin }

    /// The properties of a member that policies use.
    struct Candidate: Hashable {
        let name: String
        let rank: Int
        let isOnThisHost: Bool
        /// The time that it took to connect to the member, or has taken so far; nil if the member cannot be reached.
        let distance: Int64?
    }

    /// True if the policy needs the distance to each member.
    var comparesDistances: Bool { self == .nearest }

    /// The places of the candidates, in the order in which they are tried.
    ///
    /// - Parameter turn: A number that differs for each call.
    func order(_ candidates: [Candidate], turn: Int) -> [Int] {
        let places = Array(candidates.indices)
        switch self {
        case .first: return places
        case .random: return places.shuffled()
        case .roundRobin:
            guard !places.isEmpty else { return [] }
            let start = turn % places.count
            return Array(places[start...] + places[..<start])
        case .nearest:
            return places.sorted { candidates[$0].nearness < candidates[$1].nearness }
        case .key(let key):
            // The highest weight wins: when a member goes, only its own keys lead elsewhere.
            let weights = candidates.map { StableHash.mix(StableHash.of($0.name), StableHash.of(key)) }
            return places.sorted { (weights[$1], $0) < (weights[$0], $1) }
        case .named(let name): return places.filter { candidates[$0].name == name }
        }
    }
}

extension Client.MemberPolicy.Candidate {
    fileprivate var nearness: (Int, Int64, Int) { (isOnThisHost ? 0 : 1, distance ?? .max, rank) }
}
