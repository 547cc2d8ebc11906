import LockstepFabric

// The encoding of members and voters in the words of a row. Each decoder takes its value from the front of the words, and
// returns nil if no correct peer writes such words.

extension MemberRecord {
    /// The bit set beside the peer index of a reader.
    private static let readerBit: UInt64 = 1 << 32
    /// The bit set beside the peer index of a member whose ``voter`` follows.
    private static let voterBit: UInt64 = 1 << 33
    /// The longest encoded record, in words.
    static let wordsMax = 3 + (infoMax + 7) / 8 + Voter.wordsMax

    var words: [UInt64] {
        let place = UInt64(peer.index) | (mayVote ? 0 : Self.readerBit) | (voter == nil ? 0 : Self.voterBit)
        return [place, incarnation] + info.words + (voter?.words ?? [])
    }

    init?(from words: inout ArraySlice<UInt64>) {
        guard let head = words.popFirst(), let incarnation = words.popFirst(), incarnation != 0,
            let info = [UInt8](from: &words, countMax: Self.infoMax)
        else { return nil }
        let place = head & ~(Self.readerBit | Self.voterBit)
        guard place < UInt64(Peer.countMax) else { return nil }
        var voter: Voter?
        if head & Self.voterBit != 0 {
            voter = Voter(from: &words)
            guard voter != nil else { return nil }
        }
        self.init(
            peer: Peer(Int(place)), incarnation: incarnation, mayVote: head & Self.readerBit == 0, voter: voter,
            info: info)
    }
}

extension Voter {
    /// The longest address or name, in bytes: a DNS name with brackets and a port.
    private static let textMax = 264
    static let wordsMax = 1 + 2 * (1 + textMax / 8)

    var words: [UInt64] { [directory ?? 0] + Array(address.utf8).words + Array((name ?? "").utf8).words }

    init?(from words: inout ArraySlice<UInt64>) {
        guard let directory = words.popFirst(), let address = [UInt8](from: &words, countMax: Self.textMax),
            let name = [UInt8](from: &words, countMax: Self.textMax)
        else { return nil }
        self.init(
            address: String(decoding: address, as: UTF8.self),
            name: name.isEmpty ? nil : String(decoding: name, as: UTF8.self),
            directory: directory == 0 ? nil : directory)
    }
}

extension Voters {
    var words: [UInt64] {
        var words = [UInt64(bitPattern: founding), UInt64(bitPattern: previousFounding)]
        words += [UInt64(replaced.count)] + replaced + [UInt64(rosters.count)]
        for roster in rosters {
            words += [roster.number, UInt64(roster.voters.count)] + roster.voters.flatMap(\.words)
        }
        return words
    }

    init?(from words: inout ArraySlice<UInt64>) {
        guard let founding = words.popFirst(), let previous = words.popFirst(),
            let replaced = [UInt64](from: &words, each: { $0.popFirst() }),
            let rosters = [Roster](from: &words, each: { Roster(from: &$0) })
        else { return nil }
        self.init(
            rosters: rosters, replaced: replaced, founding: Int64(bitPattern: founding),
            previousFounding: Int64(bitPattern: previous))
        guard isValid else { return nil }
    }
}

extension Voters.Roster {
    fileprivate init?(from words: inout ArraySlice<UInt64>) {
        guard let number = words.popFirst(), let voters = [Voter](from: &words, each: { Voter(from: &$0) }) else {
            return nil
        }
        self.init(number: number, voters: voters)
    }
}

extension Array {
    /// Takes a count, and that many elements.
    fileprivate init?(from words: inout ArraySlice<UInt64>, each take: (inout ArraySlice<UInt64>) -> Element?) {
        guard let count = words.popFirst(), count <= UInt64(words.count) else { return nil }
        self.init()
        for _ in 0..<count {
            guard let element = take(&words) else { return nil }
            append(element)
        }
    }
}

extension [UInt8] {
    /// The count, followed by the bytes in little-endian words.
    fileprivate var words: [UInt64] {
        let packed = stride(from: 0, to: count, by: 8).map { start in
            self[start..<Swift.min(start + 8, count)].reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        return [UInt64(count)] + packed
    }

    fileprivate init?(from words: inout ArraySlice<UInt64>, countMax: Int) {
        guard let first = words.popFirst(), first <= UInt64(countMax) else { return nil }
        let count = Int(first)
        let body = words.prefix((count + 7) / 8)
        guard body.count == (count + 7) / 8 else { return nil }
        words = words.dropFirst(body.count)
        let bytes = body.flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> ($0 * 8)) } }
        self.init(bytes.prefix(count))
    }
}
