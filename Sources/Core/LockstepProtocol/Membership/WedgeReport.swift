import LockstepFabric

/// The progress of a member in a group of a view that it has wedged. That never changes again.
package struct ReceivedAtWedge: Hashable, Sendable {
    package let group: Int
    /// All members of the group in that view.
    package let members: PeerSet
    /// The member's last `received`; in a group with a canary, how far the canary had survived.
    package let position: UInt64
    package let canary: Canary

    /// The state in which the member found the canary of the group.
    package enum Canary: UInt64, Sendable {
        /// The group has no canary.
        case none
        case well
        /// The canary was running the next message.
        case running
        /// The member is the canary, and runs no more messages in this view.
        case itself
    }

    package init(group: Int, members: PeerSet, position: UInt64, canary: Canary = .none) {
        self.group = group
        self.members = members
        self.position = position
        self.canary = canary
    }
}

/// The members that have the state of a group, as one member knows it.
package struct StateHolders: Hashable, Sendable {
    /// The number that all members know the group by.
    package let group: Int
    /// The members that have the state.
    package var known: PeerSet
    /// The members that were being given the state, and may have all of it.
    package let possible: PeerSet

    package init(group: Int, known: PeerSet, possible: PeerSet) {
        self.group = group
        self.known = known
        self.possible = possible
    }
}

/// The report of a member that has wedged a view.
package struct WedgeReport: Hashable, Sendable {
    package var receivedAtWedge: [ReceivedAtWedge]
    /// The holders of each group whose state not every voting member has.
    package var holders: [StateHolders]
    /// True if the member lacks the state of some group. It is published in the slot's head, and not among the ``words``.
    package var lacksGroups = false

    package init(receivedAtWedge: [ReceivedAtWedge], holders: [StateHolders] = []) {
        self.receivedAtWedge = receivedAtWedge
        self.holders = holders
    }

    // MARK: - Words

    /// The number of group numbers in a word.
    private static let groupsPerWord = 4

    /// Returns the size of the longest report, in words. If no two groups have the same members and holders, each takes
    /// three words for its position and four for its holders.
    static func wordsMax(groups: Int) -> Int { 1 + 7 * groups }

    /// The encoded report: a word for the position of each group, and one for the holders of four groups. Groups with the same members are stored
    /// together, and so are groups with the same holders.
    var words: [UInt64] {
        let byMembers = Dictionary(grouping: receivedAtWedge, by: \.members).sorted { $0.key.bits < $1.key.bits }
        var words = [UInt64(byMembers.count)]
        for (members, receivedAtWedge) in byMembers {
            words += [members.bits, UInt64(receivedAtWedge.count)]
            words += receivedAtWedge.map {
                GroupWord(group: $0.group, position: $0.position, mark: $0.canary.rawValue).word
            }
        }
        let groups = Dictionary(grouping: holders) { [$0.known.bits, $0.possible.bits] }
        for (sets, holders) in groups.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            words += sets + [UInt64(holders.count)]
            let numbers = holders.map { UInt64($0.group) }
            for start in stride(from: 0, to: numbers.count, by: Self.groupsPerWord) {
                words.append(numbers[start...].prefix(Self.groupsPerWord).reversed().reduce(0) { $0 << 16 | $1 })
            }
        }
        return words
    }

    /// Decodes the words; nil if they are malformed.
    init?(words: [UInt64]) {
        receivedAtWedge = []
        holders = []
        var rest = words[...]
        guard let count = rest.popFirst(), count <= UInt64(words.count) else { return nil }
        for _ in 0..<count {
            guard let members = rest.popFirst(), let count = rest.popFirst(), count <= UInt64(rest.count) else {
                return nil
            }
            for word in rest.prefix(Int(count)) {
                let word = GroupWord(word: word)
                guard let canary = ReceivedAtWedge.Canary(rawValue: word.mark) else { return nil }
                receivedAtWedge.append(
                    ReceivedAtWedge(
                        group: word.group, members: PeerSet(bits: members), position: word.position, canary: canary))
            }
            rest = rest.dropFirst(Int(count))
        }
        while let known = rest.popFirst() {
            guard let possible = rest.popFirst(), let count = rest.popFirst(),
                count <= UInt64(rest.count * Self.groupsPerWord)
            else { return nil }
            for index in 0..<Int(count) {
                let word = rest[rest.startIndex + index / Self.groupsPerWord]
                let group = Int(word >> (16 * UInt64(index % Self.groupsPerWord)) & 0xFFFF)
                holders.append(
                    StateHolders(group: group, known: PeerSet(bits: known), possible: PeerSet(bits: possible)))
            }
            rest = rest.dropFirst((Int(count) + Self.groupsPerWord - 1) / Self.groupsPerWord)
        }
    }
}
