import LockstepShards

extension Command {
    static let sortedSets = [
        Command("zadd", -4, .grow) { try $0.addScores(increments: false) },
        Command("zincrby", 4, .grow) { try $0.addScores(increments: true) },
        Command("zrem", -3, .write) { try $0.removeScores() },
        Command("zcard", 2) { try $0.reply.integer($0.nextSortedSet().count) },
        Command("zscore", 3) { try $0.reply.score($0.nextSortedSet()[$0.arguments.next()]) },
        Command("zmscore", -3) { try $0.getScores() },
        Command("zrank", -3) { try $0.getRank(isReversed: false) },
        Command("zrevrank", -3) { try $0.getRank(isReversed: true) },
        Command("zrandmember", -2) { try $0.randomScores() },
        Command("zscan", -3) { try $0.scanScores() },
        Command("zcount", 4) { try $0.countRange(by: .score) },
        Command("zlexcount", 4) { try $0.countRange(by: .member) },
        Command("zrange", -4) { try $0.getRange(by: nil, isReversed: nil) },
        Command("zrangestore", -5, [.grow, .searches], keys: .firstTwo) {
            try $0.getRange(by: nil, isReversed: nil, stores: true)
        },
        Command("zrevrange", -4) { try $0.getRange(by: .rank, isReversed: true) },
        Command("zrangebyscore", -4) { try $0.getRange(by: .score, isReversed: false) },
        Command("zrevrangebyscore", -4) { try $0.getRange(by: .score, isReversed: true) },
        Command("zrangebylex", -4) { try $0.getRange(by: .member, isReversed: false) },
        Command("zrevrangebylex", -4) { try $0.getRange(by: .member, isReversed: true) },
        Command("zremrangebyrank", 4, .write) { try $0.removeRange(by: .rank) },
        Command("zremrangebyscore", 4, .write) { try $0.removeRange(by: .score) },
        Command("zremrangebylex", 4, .write) { try $0.removeRange(by: .member) },
        Command("zpopmin", -2, .write) { try $0.popScores(isLowest: true) },
        Command("zpopmax", -2, .write) { try $0.popScores(isLowest: false) },
        Command("bzpopmin", -3, .write, keys: .beforeTimeout, awaits: .sortedSet) {
            try $0.popScoreOrBlock(isLowest: true)
        },
        Command("bzpopmax", -3, .write, keys: .beforeTimeout, awaits: .sortedSet) {
            try $0.popScoreOrBlock(isLowest: false)
        },
        Command("zmpop", -4, .write, keys: .counted(index: 1)) { try $0.popFromSortedSets(blocks: false) },
        Command("bzmpop", -5, .write, keys: .counted(index: 2), awaits: .sortedSet) {
            try $0.popFromSortedSets(blocks: true)
        },
        Command("zunion", -3, .linear, keys: .counted(index: 1)) { try $0.combineScores(.union, stores: false) },
        Command("zinter", -3, .linear, keys: .counted(index: 1)) { try $0.combineScores(.intersection, stores: false) },
        Command("zdiff", -3, .linear, keys: .counted(index: 1)) { try $0.combineScores(.difference, stores: false) },
        Command("zunionstore", -4, [.grow, .linear], keys: .stored) { try $0.combineScores(.union, stores: true) },
        Command("zinterstore", -4, [.grow, .linear], keys: .stored) {
            try $0.combineScores(.intersection, stores: true)
        },
        Command("zdiffstore", -4, [.grow, .linear], keys: .stored) { try $0.combineScores(.difference, stores: true) },
        Command("zintercard", -3, .linear, keys: .counted(index: 1)) { try $0.countCommonScores() },
    ]
}

extension Command.Keys {
    fileprivate static let stored = Self.counted(index: 2, hasDestination: true)
}

/// A range of a sorted set, as a command states it.
private struct ScoreRange {
    enum Measure { case rank, score, member }

    /// Returns the ranks of the range's elements in a set.
    let ranks: (SortedSet) -> Range<Int>

    /// - Parameter isReversed: True if the range begins at its highest element.
    init(_ start: ByteString, _ end: ByteString, by measure: Measure, isReversed: Bool = false) throws(CommandError) {
        guard measure != .rank else {
            guard let first = start.integer, let last = end.integer else { throw .notInteger }
            ranks = { set in
                let range = Range(first, through: last, of: set.count)
                return isReversed ? set.count - range.upperBound..<set.count - range.lowerBound : range
            }
            return
        }
        let bound = measure == .score ? Self.scoreBound : Self.memberBound
        let low = try bound(isReversed ? end : start, false)
        let high = try bound(isReversed ? start : end, true)
        ranks = { low($0)..<max(low($0), high($0)) }
    }

    /// Returns a function for the number of elements below a bound such as `1.5` or `(1.5`.
    private static func scoreBound(_ text: ByteString, isUpper: Bool) throws(CommandError) -> (SortedSet) -> Int {
        let isOpen = text.first == UInt8(ascii: "(")
        let digits = isOpen ? text.part(1..<text.count) : text
        guard let score = digits.isEmpty ? 0 : digits.double else { throw CommandError("min or max is not a float") }
        guard isOpen != isUpper else { return { $0.rank(of: .init(score: score, member: "")) } }
        return { score == .infinity ? $0.count : $0.rank(of: .init(score: score.nextUp, member: "")) }
    }

    /// Returns a function for the number of elements below a bound such as `[a`, `(a`, `-` or `+`. The set must be in the order
    /// of its members, as it is if all scores are equal.
    private static func memberBound(_ text: ByteString, isUpper: Bool) throws(CommandError) -> (SortedSet) -> Int {
        if text == "-" || text == "+" { return { text == "-" ? 0 : $0.count } }
        let isOpen = text.first == UInt8(ascii: "(")
        guard isOpen || text.first == UInt8(ascii: "[") else {
            throw CommandError("min or max not valid string range item")
        }
        let member = ByteString(text.bytes.dropFirst() + (isOpen != isUpper ? [0] : []))
        return { set in (0..<set.count).partitionPoint { set[rank: $0].member >= member } }
    }
}

extension SortedSet {
    fileprivate mutating func pop(_ count: Int, isLowest: Bool) -> [Element] {
        (0..<min(count, self.count)).map { _ in
            let element = self[rank: isLowest ? 0 : self.count - 1]
            remove(element.member)
            return element
        }
    }
}

extension Interpreter {
    func nextSortedSet() throws -> SortedSet { try keys.container(arguments.next()) ?? SortedSet() }

    private func reply(_ element: SortedSet.Element) {
        reply.string(element.member)
        reply.score(element.score)
    }

    private func reply(_ elements: some Collection<SortedSet.Element>, withScores: Bool) {
        guard withScores else { return reply.strings(elements.lazy.map(\.member)) }
        reply.pairs(elements.count)
        for element in elements {
            reply.pair()
            reply(element)
        }
    }

    func addScores(increments: Bool) throws {
        let key = try arguments.next()
        var options: [ByteString] = increments ? ["INCR"] : []
        // A word that begins with a digit or a sign is a score, and is not compared with the options.
        while !increments, arguments.count > 0, let first = arguments.all[arguments.index].first,
            first > UInt8(ascii: "9"),
            let option = ["NX", "XX", "GT", "LT", "CH", "INCR"].first(where: { arguments.accept($0) })
        {
            if !options.contains(option) { options.append(option) }
        }
        guard !arguments.isEmpty, arguments.count.isMultiple(of: 2) else { throw CommandError.syntax }
        let adds = !options.contains("XX")
        let updates = !options.contains("NX")
        let increments = options.contains("INCR")
        let rises = !options.contains("LT")
        let falls = !options.contains("GT")
        guard adds || updates else { throw CommandError("XX and NX options at the same time are not compatible") }
        guard [updates, rises, falls].count(where: !) <= 1 else {
            throw CommandError("GT, LT, and/or NX options at the same time are not compatible")
        }
        guard !increments || arguments.count == 2 else {
            throw CommandError("INCR option supports a single increment-element pair")
        }
        let elements = try arguments.rest().pairs.map {
            (score: try $0.double ?? CommandError.notFloat.thrown(), member: $1)
        }
        try keys.change(key, SortedSet.self) { set in
            var added = 0
            var changed = 0
            var result: Double?
            for (stated, member) in elements {
                let former = set[member]
                guard former == nil ? adds : updates else { continue }
                let score = increments ? former.map { $0 + stated } ?? stated : stated
                guard !score.isNaN else { throw CommandError("resulting score is not a number (NaN)") }
                if let former, !rises && score >= former || !falls && score <= former { continue }
                result = score
                guard score != former else { continue }
                set.set(member, to: score)
                if former == nil { added += 1 } else { changed += 1 }
            }
            if increments { reply.score(result) } else { reply.integer(added + (options.contains("CH") ? changed : 0)) }
        }
    }

    fileprivate func removeScores() throws {
        let key = try arguments.next()
        let members = arguments.rest()
        reply.integer(try keys.change(key, SortedSet.self) { set in members.count { set.remove($0) } })
    }

    fileprivate func getScores() throws {
        let set = try nextSortedSet()
        reply.array(arguments.count)
        for member in arguments.rest() { reply.score(set[member]) }
    }

    fileprivate func getRank(isReversed: Bool) throws {
        guard arguments.count <= 3 else { throw CommandError.arity(of: arguments.commandName) }
        let key = try arguments.next()
        let member = try arguments.next()
        let withScore = arguments.accept("WITHSCORE")
        try arguments.finish()
        guard let set = try keys.container(key, SortedSet.self), let score = set[member] else {
            return withScore ? reply.nullArray() : reply.null()
        }
        let rank = set.rank(of: .init(score: score, member: member))
        if withScore { reply.array(2) }
        reply.integer(isReversed ? set.count - 1 - rank : rank)
        if withScore { reply.score(score) }
    }

    fileprivate func randomScores() throws {
        try replyWithRandomElements(SortedSet.self, option: "WITHSCORES") { set, rank, withScore in
            if withScore { reply(set[rank: rank]) } else { reply.string(set[rank: rank].member) }
        }
    }

    fileprivate func scanScores() throws {
        let set = try nextSortedSet()
        let options = try ScanOptions(&arguments, extra: "NOSCORES")
        scan(set.scores, options, small: { set.elements.map(\.member) }, value: ByteString.init(score:))
    }

    // MARK: - Ranges

    fileprivate func countRange(by measure: ScoreRange.Measure) throws {
        let key = try arguments.next()
        let range = try ScoreRange(arguments.next(), arguments.next(), by: measure)
        reply.integer(try keys.container(key).map(range.ranks)?.count ?? 0)
    }

    fileprivate func removeRange(by measure: ScoreRange.Measure) throws {
        let key = try arguments.next()
        let range = try ScoreRange(arguments.next(), arguments.next(), by: measure)
        try keys.change(key, SortedSet.self) { set in
            let ranks = range.ranks(set)
            for rank in ranks.reversed() { set.remove(set[rank: rank].member) }
            reply.integer(ranks.count)
        }
    }

    /// Runs a command that reads a range. `measure` and `isReversed` are nil if its options state them.
    fileprivate func getRange(by measure: ScoreRange.Measure?, isReversed: Bool?, stores: Bool = false) throws {
        let destination = stores ? try arguments.next() : nil
        let key = try arguments.next()
        let start = try arguments.next()
        let end = try arguments.next()
        var measure = measure
        var isReversed = isReversed
        var withScores = false
        var offset = 0
        var count = -1
        while let option = arguments.option() {
            switch option {
            case "WITHSCORES" where !stores: withScores = true
            case "LIMIT" where arguments.count >= 2:
                offset = try arguments.integer()
                count = try arguments.integer()
            case "REV" where isReversed == nil: isReversed = true
            case "BYSCORE" where measure == nil: measure = .score
            case "BYLEX" where measure == nil: measure = .member
            default: throw CommandError.syntax
            }
        }
        let isByRank = measure == nil || measure == .rank
        guard !isByRank || count == -1 else {
            throw CommandError("syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
        }
        guard !withScores || measure != .member else {
            throw CommandError("syntax error, WITHSCORES not supported in combination with BYLEX")
        }
        let range = try ScoreRange(start, end, by: measure ?? .rank, isReversed: isReversed == true)
        let set = try keys.container(key) ?? SortedSet()
        let ranks = range.ranks(set)
        let skipped = isByRank ? 0 : offset < 0 ? .max : offset
        let limit = count < 0 ? .max : count
        let chosen =
            isReversed == true
            ? ranks.dropLast(skipped).suffix(limit).reversed() : Array(ranks.dropFirst(skipped).prefix(limit))
        if stores { keys.work += 16 * chosen.count }
        try finish(with: chosen.lazy.map { set[rank: $0] }, into: destination, withScores: withScores)
    }

    /// Stores elements and replies with their number, or replies with the elements if there is no destination.
    private func finish(
        with elements: some Collection<SortedSet.Element>, into destination: ByteString?, withScores: Bool
    ) throws {
        guard let destination else { return reply(elements, withScores: withScores) }
        try keys.replace(destination, by: SortedSet(elements))
        reply.integer(elements.count)
    }

    // MARK: - Popping

    fileprivate func popScores(isLowest: Bool) throws {
        guard arguments.count <= 2 else { throw CommandError.syntax }
        let key = try arguments.next()
        let count = arguments.isEmpty ? nil : try arguments.integer(atLeast: 0, or: .notPositive)
        let elements = try keys.change(key, SortedSet.self) { $0.pop(count ?? 1, isLowest: isLowest) }
        guard count == nil else { return reply(elements, withScores: true) }
        reply.array(2 * elements.count)
        for element in elements { reply(element) }
    }

    fileprivate func popScoreOrBlock(isLowest: Bool) throws {
        let names = try arguments.next(arguments.count - 1)
        let timeout = try arguments.timeout()
        guard let key = try firstPresent(names, SortedSet.self) else { return try block(on: names, for: timeout) }
        reply.array(3)
        reply.string(key)
        for element in try keys.change(key, SortedSet.self, { $0.pop(1, isLowest: isLowest) }) { reply(element) }
    }

    fileprivate func popFromSortedSets(blocks: Bool) throws {
        try popFromFirst(blocks: blocks, ends: ("MIN", "MAX")) { (set: inout SortedSet, count, isLowest) in
            let elements = set.pop(count, isLowest: isLowest)
            reply.array(elements.count)
            for element in elements {
                reply.array(2)
                reply(element)
            }
        }
    }

    // MARK: - Combining

    /// A sorted set, or a set whose members all have the score 1.
    private struct Source {
        private let scored: SortedSet?
        private let plain: SetValue?
        let count: Int
        var weight = 1.0

        init(value: Value) {
            scored = SortedSet(value)
            plain = SetValue(value)
            count = value.count
        }

        var members: [ByteString] { scored.map { Array($0.scores.keys) } ?? plain?.members ?? [] }

        func member(at rank: Int) -> ByteString { scored?[rank: rank].member ?? plain?[rank: rank] ?? "" }

        func score(of member: ByteString) -> Double? {
            let score = plain?.contains(member) == true ? 1 : scored?[member]
            return score.map { ($0 * weight).isNaN ? 0 : $0 * weight }
        }
    }

    private func sources() throws -> [Source] {
        let count = try arguments.integer()
        guard count > 0 else {
            throw CommandError("at least 1 input key is needed for '\(arguments.commandName)' command")
        }
        return try arguments.next(count).map { key in
            let value = try keys.entry(key)?.value ?? SortedSet().value
            guard value.kind == .sortedSet || value.kind == .set else { throw CommandError.wrongType }
            return Source(value: value)
        }
    }

    private static func combine(
        _ sources: [Source], by operation: SetOperation, _ aggregate: (Double, Double) -> Double
    )
        -> [SortedSet.Element]
    {
        // A sum of floating-point numbers depends on their order, and Redis begins with the smallest set.
        let sources = operation == .difference ? sources : sources.sorted { $0.count < $1.count }
        var scores = Dictionary(uniqueKeysWithValues: sources[0].members.map { ($0, sources[0].score(of: $0) ?? 0) })
        for source in sources.dropFirst() {
            for member in operation == .union ? source.members : Array(scores.keys) {
                switch (scores[member], source.score(of: member)) {
                case (_, .some) where operation == .difference, (_, nil) where operation == .intersection:
                    scores[member] = nil
                case (let former?, let score?): scores[member] = aggregate(former, score)
                case (let former, let score): scores[member] = former ?? score
                }
            }
        }
        return scores.map { SortedSet.Element(score: $1, member: $0) }.sorted()
    }

    fileprivate func combineScores(_ operation: SetOperation, stores: Bool) throws {
        let destination = stores ? try arguments.next() : nil
        var sources = try sources()
        var withScores = false
        var aggregate = "SUM" as ByteString
        while let option = arguments.option() {
            switch option {
            case "WEIGHTS" where operation != .difference && arguments.count >= sources.count:
                for index in sources.indices {
                    sources[index].weight = try arguments.double(or: CommandError("weight value is not a float"))
                }
            case "AGGREGATE" where operation != .difference:
                aggregate = try arguments.next().uppercased
                guard ["SUM", "MIN", "MAX"].contains(aggregate) else { throw CommandError.syntax }
            case "WITHSCORES" where !stores: withScores = true
            default: throw CommandError.syntax
            }
        }
        let function: (Double, Double) -> Double =
            aggregate == "SUM" ? { ($0 + $1).isNaN ? 0 : $0 + $1 } : aggregate == "MIN" ? min : max
        try finish(with: Self.combine(sources, by: operation, function), into: destination, withScores: withScores)
    }

    fileprivate func countCommonScores() throws {
        let sources = try sources().sorted { $0.count < $1.count }
        let limit = try cardinalityLimit()
        var common = 0
        for member in (0..<sources[0].count).lazy.map(sources[0].member)
        where sources.dropFirst().allSatisfy({ $0.score(of: member) != nil }) {
            common += 1
            if common == limit { break }
        }
        reply.integer(common)
    }
}
