/// A place among the voters of a cluster. The node that listens at its address holds it, in any incarnation.
package struct Voter: Hashable, Sendable, Codable {
    package var address: String
    /// The name and the data directory of the last member at the address; nil if there was none.
    package var name: String?
    package var directory: UInt64?

    package init(address: String, name: String? = nil, directory: UInt64? = nil) {
        self.address = address
        self.name = name
        self.directory = directory
    }

    /// The name for messages, or the address of a voter that has never been a member.
    package var label: String { name ?? address }
}

/// The voters of a cluster of several hosts, over which every majority is counted. `docs/internals/membership.md` has the rules.
///
/// A change first adds a proposed set, and a majority then has to be a majority of each set. The proposed set replaces the others
/// when a majority has recorded it. This is the joint consensus of Raft (Ongaro and Ousterhout, 2014, section 6).
package struct Voters: Hashable, Sendable, Codable {
    /// One numbered list of voters, sorted by address.
    package struct Roster: Hashable, Sendable, Codable {
        package let number: UInt64
        package fileprivate(set) var voters: [Voter]

        init(number: UInt64, voters: [Voter]) {
            self.number = number
            self.voters = voters.sorted { $0.address < $1.address }
        }

        package var addresses: [String] { voters.map(\.address) }
        /// The least number of voters that is more than half of them.
        package var majority: Int { voters.count / 2 + 1 }
    }

    /// The established set, followed by the sets that are proposed.
    package private(set) var rosters: [Roster]
    /// The fingerprints of the sets that were replaced, the latest last. A node's seeds may still name such a set.
    private(set) var replaced: [UInt64]
    /// The time at which the cluster was founded, in nanoseconds; 0 if that is unknown.
    package private(set) var founding: Int64 = 0
    /// The ``founding`` of the latest earlier cluster that any founder knew.
    package private(set) var previousFounding: Int64 = 0

    /// The most replaced sets that are remembered. Replacing all of five voters takes ten changes.
    private static let replacedMax = 32

    /// Creates the first voters of a cluster.
    package init(seeds: [String]) {
        self.init(rosters: [Roster(number: 0, voters: seeds.map { Voter(address: $0) })], replaced: [])
    }

    init(rosters: [Roster], replaced: [UInt64], founding: Int64 = 0, previousFounding: Int64 = 0) {
        self.founding = founding
        self.previousFounding = previousFounding
        self.rosters = rosters
        self.replaced = replaced
    }

    /// True if the value can be the voters of a view. Check this for a value from another process.
    package var isValid: Bool {
        !rosters.isEmpty && replaced.count <= Self.replacedMax
            && rosters.allSatisfy { !$0.voters.isEmpty && Set($0.addresses).count == $0.voters.count }
    }

    /// The voters after the change that is under way, or the established voters.
    package var latest: Roster { rosters[rosters.count - 1] }

    /// True from the proposal of a set until that set is established.
    package var isChanging: Bool { rosters.count > 1 }

    /// The voters of all sets, sorted by address.
    package var all: [Voter] {
        var seen: Set<String> = []
        return rosters.flatMap(\.voters).filter { seen.insert($0.address).inserted }.sorted { $0.address < $1.address }
    }

    package func contains(_ address: String) -> Bool {
        rosters.contains { roster in roster.voters.contains { $0.address == address } }
    }

    /// Returns true if the nodes at some addresses are more than half of each set.
    package func isMajority(_ addresses: Set<String>) -> Bool { surplus(of: addresses) >= 0 }

    /// Returns how many of the nodes at some addresses may fail while the rest are a majority; negative if they are none.
    package func surplus(of addresses: Set<String>) -> Int {
        rosters.reduce(Int.max) { min($0, $1.addresses.count(where: addresses.contains) - $1.majority) }
    }

    /// Returns true if a list of seeds names the voters, or named them before a change.
    package func accepts(seeds: [String]) -> Bool {
        let fingerprint = Self.fingerprint(of: seeds)
        return replaced.contains(fingerprint) || rosters.contains { Self.fingerprint(of: $0.addresses) == fingerprint }
    }

    /// Returns true if the latest set of other voters is one that these voters have replaced since.
    package func hasReplaced(_ other: Voters) -> Bool {
        rosters[0].number > other.latest.number && latest.addresses != other.latest.addresses
            && replaced.contains(Self.fingerprint(of: other.latest.addresses))
    }

    /// Returns the FNV-1a hash of a set of addresses.
    private static func fingerprint(of addresses: [String]) -> UInt64 {
        addresses.sorted().joined(separator: ",").utf8.reduce(0xCBF2_9CE4_8422_2325) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01B3
        }
    }

    // MARK: - Changes

    /// Returns the voters with a further proposed set.
    package func proposing(_ voters: [Voter]) -> Voters {
        precondition(!voters.isEmpty, "a cluster must have a voter")
        var next = self
        next.rosters.append(Roster(number: latest.number + 1, voters: voters))
        return next
    }

    /// Returns the voters after the end of a change.
    package func established() -> Voters {
        let ended = rosters.dropLast().map { Self.fingerprint(of: $0.addresses) }
        var next = self
        next.rosters = [latest]
        next.replaced = (replaced + ended).suffix(Self.replacedMax)
        return next
    }

    /// Returns the voters of the next cluster. A clock that was set back still gives a later ``founding``.
    package func refounded(at time: Int64) -> Voters {
        var next = self
        next.previousFounding = founding
        next.founding = max(time, founding &+ 1)
        return next
    }

    /// Returns the voters with the names and the directories of the nodes that now listen at their addresses.
    package func naming(_ nodes: [Voter]) -> Voters {
        updating { voter in nodes.first { $0.address == voter.address } }
    }

    /// Returns the voters with the addresses of the nodes that now have their data directories.
    package func relocating(_ nodes: [Voter]) -> Voters {
        updating { voter in nodes.first { $0.directory != nil && $0.directory == voter.directory } }
    }

    private func updating(_ successor: (Voter) -> Voter?) -> Voters {
        var next = self
        next.rosters = rosters.map { roster in
            Roster(number: roster.number, voters: roster.voters.map { successor($0) ?? $0 })
        }
        return next
    }

    /// Returns the sets by which a founding counts: the latest set that any record has established, and all sets proposed since.
    package static func merging(_ records: [Voters]) -> Voters? {
        guard var merged = records.max(by: { $0.age < $1.age }) else { return nil }
        let first = merged.rosters[0].number
        for roster in records.flatMap(\.rosters) where roster.number >= first {
            let isKnown = merged.rosters.contains { $0.number == roster.number && $0.addresses == roster.addresses }
            // An unfinished change of an earlier cluster counts, and must not undo a later change with the same number.
            if !isKnown { merged.rosters.insert(roster, at: 0) }
        }
        merged.rosters.sort { $0.number < $1.number }
        merged.founding = records.reduce(0) { max($0, $1.founding) }
        return merged
    }

    private var age: (UInt64, Int64) { (rosters[0].number, founding) }
}
