@_spi(Services) import LockstepShards

/// Makes the response to a split request from the reports of its slots, and decides which parts run.
final class SplitDecision {
    private let header: SplitRequest.Header
    private let interpreter: Interpreter
    /// The reports, in the order of their slots.
    private let reports: [(slot: Int, report: SplitRequest.Report)]
    /// The replies and the stops that no step has taken yet.
    private var replies: [Int: ArraySlice<ByteString>] = [:]
    private var stops: [Int: ArraySlice<Response.Stop>] = [:]
    /// The parts that run in place of the rehearsed parts.
    private(set) var replacements: SlotBytes = [:]

    init(_ encoded: SlotBytes, _ header: SplitRequest.Header, _ interpreter: Interpreter) throws {
        self.header = header
        self.interpreter = interpreter
        // A shard rehearses no further slot after a limit.
        reports = try encoded.sorted { $0.key < $1.key }.map {
            ($0, $1.isEmpty ? .init() : try WireReader.value(in: $1))
        }
        for (slot, report) in reports where !report.replies.isEmpty {
            replies[slot] = report.replies[...]
            stops[slot] = report.stops?[...]
        }
    }

    func response(by rule: SplitRequest.Rule) -> Response {
        interpreter.begin(header.request)
        interpreter.keys.work = 0
        interpreter.response.count = rule.count
        do {
            if rule.isOutOfMemory { throw header.request.growthError }
            for (_, report) in reports {
                if let text = report.limit { throw CommandError(text: text) }
                if report.needsUpdate == true { throw Keyspace.NeedsUpdate() }
            }
            if straddlesExpiry { throw Response.Stop.elsewhere }
            try follow(rule.steps)
            guard interpreter.reply.bytes.count <= Reply.bytesMax else { throw CommandError.replyTooLongToRun }
        } catch {
            refuse(rule, because: error)
        }
        if header.reading != nil { discardAll() }
        for (slot, report) in reports where replacements[slot]?.isEmpty != true {
            for notice in report.notices ?? [] { interpreter.announce(notice) }
        }
        return interpreter.endRequest()
    }

    private func refuse(_ rule: SplitRequest.Rule, because error: any Error) {
        discardAll()
        interpreter.begin(header.request)
        guard let error = error as? CommandError else {
            return interpreter.response.stop = error as? Response.Stop ?? .needsUpdate
        }
        if let bytes = interpreter.readBytesMax, error.text == CommandError.noMemoryForReply(above: bytes).text {
            interpreter.response.hasLackedMemory = true
        }
        // The node sends the commands of a pipeline one by one then, so that only the right command gets the error.
        guard rule.count == 1 else { return interpreter.response.stop = .elsewhere }
        interpreter.response.count = 1
        interpreter.reply.error(header.request.watched == nil ? error : .discarded(because: error))
    }

    /// True if a key was read that has expired by the time of any shard. That shard may have removed a key with the same deadline.
    private var straddlesExpiry: Bool {
        let latest = reports.compactMap(\.report.time).max() ?? 0
        return reports.contains { $0.report.firstDue ?? .max <= latest }
    }

    private func discardAll() { discard(reports.map(\.slot)) }

    private func discard(_ slots: [Int]) { for slot in slots { replacements[slot] = [] } }

    private func nextReply(of slot: Int) -> ByteString { replies[slot]?.popFirst() ?? "" }

    private func write(_ reply: ByteString) { interpreter.reply.append(reply) }

    // MARK: - Steps

    private func follow(_ steps: [SplitRequest.Step]) throws {
        var ends: [Int] = []
        for step in steps {
            switch step {
            case .watch(let slot):
                if nextReply(of: slot).number == 1 { continue }
                discardAll()
                return interpreter.reply.nullArray()
            case .forward(let slot): write(nextReply(of: slot))
            case .combine(let spread, let slots): combine(slots.map { nextReply(of: $0) }, by: spread)
            case .gather: gather(reports.flatMap(\.report.replies))
            case .choose(let words): try choose(for: words)
            case .run(let words): try interpreter.run(words)
            case .multi(let count):
                interpreter.reply.queued(count)
                interpreter.reply.array(count)
            }
            ends.append(interpreter.reply.bytes.count)
        }
        if header.request.watched != nil { interpreter.response.ends = ends }
    }

    private func combine(_ replies: [ByteString], by spread: Spread) {
        if let error = replies.first(where: \.isError) { return write(error) }
        switch spread {
        case .same: return write(replies[0])
        case .sum: return interpreter.reply.integer(replies.reduce(0) { $0 &+ $1.number })
        case .streams where header.request.usesRESP3: interpreter.reply.map(replies.count)
        default: interpreter.reply.array(replies.count)
        }
        for reply in replies { write(reply.afterFirstLine) }
    }

    /// Writes the sum of numbers, the elements of arrays, or the status that all shards agree on.
    private func gather(_ replies: [ByteString]) {
        if replies.contains(where: \.isError) { discardAll() }
        guard replies.allSatisfy({ $0.first == UInt8(ascii: "*") }) else {
            return combine(replies, by: replies[0].first == UInt8(ascii: ":") ? .sum : .same)
        }
        interpreter.reply.array(replies.reduce(0) { $0 + $1.number })
        for reply in replies { write(reply.afterFirstLine) }
    }

    // MARK: - Commands whose pieces depend on each other

    private func choose(for words: [ByteString]) throws(CommandError) {
        guard let (spread, pieces) = Spread.of(try interpreter.table.command(of: words), words) else { throw .syntax }
        let slots = pieces.map(\.key.keyPosition.slot)
        let replies = slots.map { nextReply(of: $0) }
        switch spread {
        case .listMove: moveElement(words, slots, replies)
        case .allAbsent:
            let areAbsent = replies.allSatisfy { $0.number == 0 }
            if !areAbsent { discard(slots) }
            interpreter.reply.flag(areAbsent)
        case .setMove:
            // A missing source hides a destination of the wrong type.
            let reply = replies[0].number > 0 && replies[2].isError ? replies[2] : replies[1]
            if reply.number == 0 { discard(slots) }
            write(reply)
        case .streams where replies.contains(where: \.hasContent):
            if replies.contains(where: \.isError) { discard(slots) }
            combine(replies.filter(\.hasContent), by: spread)
        case .streams where replies[0].isEmpty: block(words, in: slots, resolvesIDs: true)
        default:
            guard let first = replies.firstIndex(where: \.hasContent) else {
                return replies[0].isEmpty ? block(words, in: slots) : write(replies[0])
            }
            discard(slots)
            replace(slots[first], by: pieces[first].words)
            write(replies[first])
        }
    }

    /// Decides `LMOVE` and its relatives. The source comes first in both arrays.
    private func moveElement(_ words: [ByteString], _ slots: [Int], _ replies: [ByteString]) {
        guard !replies[0].isEmpty else {
            replacements[slots[1]] = []
            return block(words, in: [slots[0]])
        }
        discard(slots)
        guard replies[0].hasContent, !replies[0].isError else { return write(replies[0]) }
        guard !replies[1].isError else { return write(replies[1]) }
        let namesEnds = words.count >= 5
        let fromHead = namesEnds && words[3].uppercased == "LEFT"
        let toHead = !namesEnds || words[4].uppercased == "LEFT"
        let element = replies[0].afterFirstLine.withoutLineEnd
        replace(slots[0], by: [fromHead ? "lpop" : "rpop", words[1]])
        replace(slots[1], by: [toHead ? "lpush" : "rpush", words[2], element])
        write(replies[0])
    }

    private func replace(_ slot: Int, by words: [ByteString]) {
        replacements[slot] = SplitRequest.part(words, in: header.request.database)
    }

    /// Lets a command wait whose pieces have all blocked. They run again, and so mark their keys.
    private func block(_ words: [ByteString], in slots: [Int], resolvesIDs: Bool = false) {
        var words = words
        var timeout: Int?
        for (place, slot) in slots.enumerated() {
            guard case .blocked(let arguments, let limit) = stops[slot]?.popFirst() else { continue }
            timeout = limit
            if resolvesIDs, let id = arguments.last { words[words.count - slots.count + place] = id }
        }
        interpreter.response.count = 0
        interpreter.response.stop = .blocked(arguments: words, timeout: timeout)
    }
}
