import LockstepFabric

/// One view's decision on the next: the surviving members, the new members, and how far each group got.
package struct Decision: Hashable, Sendable {
    /// The members that go on. They were all wedged, so they hold everything that was delivered.
    package var survivors: PeerSet
    /// The members that leave at their own request.
    package var leavers: PeerSet
    /// The survivors that have the state of the view.
    package var holders: PeerSet
    /// The members whose death the kernel reported to a participant.
    package var dead: PeerSet
    /// The member that is demoted, if any. Any other missing member was silent.
    package var slow = PeerSet()
    /// The time of the proposal, by the clock of the proposer's host: ``MembershipMachine/hostTime``.
    package var time: UInt64
    package var newcomers: [MemberRecord]
    /// For each group, the position up to which every survivor delivers.
    package var trims: [Trim]
    /// The voters of the next view; nil if they stay as they are.
    package var voters: Voters?

    /// The position that a group reached in a view: one word.
    package struct Trim: Hashable, Sendable {
        package let group: Int
        package let position: UInt64
        /// True if the next message is left out, because the canary was in the middle of it when it was lost.
        package let skipsNext: Bool

        package init(group: Int, position: UInt64, skipsNext: Bool = false) {
            self.group = group
            self.position = position
            self.skipsNext = skipsNext
        }

        fileprivate init(word: UInt64) {
            let word = GroupWord(word: word)
            self.init(group: word.group, position: word.position, skipsNext: word.mark != 0)
        }

        fileprivate var word: UInt64 { GroupWord(group: group, position: position, mark: skipsNext ? 1 : 0).word }
    }

    // MARK: - Words

    var words: [UInt64] {
        var words = [
            survivors.bits, leavers.bits, holders.bits, dead.bits, time, UInt64(newcomers.count), UInt64(trims.count),
            slow.bits,
        ]
        for newcomer in newcomers { words += newcomer.words }
        return words + trims.map(\.word) + (voters?.words ?? [])
    }

    /// Decodes the words; nil if they are malformed.
    init?(words: [UInt64]) {
        guard words.count >= 8, words[5] <= UInt64(Peer.countMax), words[6] <= UInt64(words.count) else { return nil }
        survivors = PeerSet(bits: words[0])
        leavers = PeerSet(bits: words[1])
        holders = PeerSet(bits: words[2])
        dead = PeerSet(bits: words[3])
        time = words[4]
        slow = PeerSet(bits: words[7])
        newcomers = []
        var rest = words[8...]
        for _ in 0..<words[5] {
            guard let newcomer = MemberRecord(from: &rest) else { return nil }
            newcomers.append(newcomer)
        }
        guard rest.count >= words[6] else { return nil }
        trims = rest.prefix(Int(words[6])).map { Trim(word: $0) }
        rest = rest.dropFirst(trims.count)
        guard !rest.isEmpty else { return }
        voters = Voters(from: &rest)
        guard voters != nil, rest.isEmpty else { return nil }
    }

    init(
        survivors: PeerSet, leavers: PeerSet, holders: PeerSet, dead: PeerSet, time: UInt64,
        newcomers: [MemberRecord] = [], trims: [Trim]
    ) {
        self.survivors = survivors
        self.time = time
        self.leavers = leavers
        self.holders = holders
        self.dead = dead
        self.newcomers = newcomers
        self.trims = trims
    }
}

/// A position of a group, with a mark, in one word.
struct GroupWord {
    let group: Int
    let position: UInt64
    let mark: UInt64

    /// The exclusive upper bound of group numbers.
    private static let groupMax = 1 << 14

    init(group: Int, position: UInt64, mark: UInt64) {
        precondition(
            (0..<Self.groupMax).contains(group) && position <= Counter.countMax && mark < 4,
            "a group's number must be below GroupWord.groupMax, and a position one that can be counted"
        )
        self.group = group
        self.position = position
        self.mark = mark
    }

    init(word: UInt64) {
        self.init(group: Int(word >> 48 & 0x3FFF), position: word & Counter.countMax, mark: word >> 62)
    }

    var word: UInt64 { mark << 62 | UInt64(group) << 48 | position }
}
