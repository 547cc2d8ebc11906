@_spi(Services) import LockstepShards

// Runs the parts of a split request in their slots.
extension Interpreter {
    /// The most bytes of a pipeline's replies in one shard. Reports pass through the logs, unlike the replies of single commands.
    private static let pipelineReplyBytesMax = 32 << 10

    /// Runs some parts, returns their reports, and undoes their changes.
    func rehearse(_ parts: SlotBytes, _ header: SplitRequest.Header) throws -> SlotBytes {
        let state = keys.state
        defer {
            keys.state = state
            keys.consequences = .init()
        }
        var reports: SlotBytes = [:]
        var bytes = 0
        let bytesMax = header.isPipeline ? Self.pipelineReplyBytesMax : Reply.bytesMax
        let shardTime = keys.time
        keys.time = header.start ?? shardTime
        keys.wasTimeRead = false
        keys.firstDue = .max
        keys.work = 0
        let parts = prepare(parts, header)
        defer { splitSlots = nil }
        for (slot, part) in parts.sorted(by: { $0.key < $1.key }) {
            var report = run(part, in: slot, header)
            bytes = report.replies.reduce(bytes) { $0 + $1.count }
            if bytes > bytesMax { report = .init(limit: CommandError.replyTooLongToRun.text) }
            if header.reading != nil, let readBytesMax, bytes > readBytesMax {
                report = .init(limit: CommandError.noMemoryForReply(above: readBytesMax).text)
                reports = [:]
            }
            if reports.count == parts.count - 1 {
                if keys.wasTimeRead { keys.firstDue = min(keys.firstDue, header.startExpiry) }
                report.time = max(shardTime, keys.time).milliseconds
                report.firstDue = keys.firstDue == .max ? nil : keys.firstDue
            }
            reports[slot] = try WireWriter.bytes(of: report)
            if report.limit != nil { return reports.merging(parts.mapValues { _ in [] }) { own, _ in own } }
        }
        return reports
    }

    /// Runs some parts for good. They meet no limit, because their rehearsal has met none.
    func perform(_ parts: SlotBytes, _ header: SplitRequest.Header) {
        // The commands keep the time of their rehearsal, but their versions must be later than the shard's last update.
        keys.state.lastVersion = max(keys.state.lastVersion, keys.time.nanoseconds)
        keys.time = header.start ?? keys.time
        isCommitting = true
        defer { isCommitting = false }
        defer { splitSlots = nil }
        for (slot, part) in prepare(parts, header).sorted(by: { $0.key < $1.key }) {
            keys.work = 0
            _ = run(part, in: slot, header)
        }
    }

    /// Returns the parts that run. A command for all keys runs once for all ``splitSlots``, as the part of the first slot.
    private func prepare(_ parts: SlotBytes, _ header: SplitRequest.Header) -> SlotBytes {
        guard let words = header.request.commandForAllSlots, let first = parts.keys.min() else { return parts }
        splitSlots = RangeSet(parts.keys.sorted().map { $0..<$0 + 1 })
        return [first: SplitRequest.part(words, in: header.request.database)]
    }

    private func run(_ part: [UInt8], in slot: Int, _ header: SplitRequest.Header) -> SplitRequest.Report {
        begin(header.request)
        random = UpdateContext.Random(seed: StableHash.mix(header.seed, UInt64(slot)))
        isNested = header.isNested
        defer { isNested = false }
        var report = SplitRequest.Report()
        for words in CommandList(bytes: part) {
            // Other clients must get their turn during a pipeline.
            guard !header.isPipeline || keys.work < Self.usualWork else {
                report.limit = CommandError.tooMuchWork.text
                break
            }
            let start = reply.bytes.count
            do {
                try runPiece(words)
            } catch let limit as LimitReached {
                report.limit = limit.error.text
                break
            } catch let stop as Response.Stop {
                report.stops = (report.stops.take() ?? []) + [stop]
            } catch {
                report.needsUpdate = true
                break
            }
            report.replies.append(reply.bytes[start...].withUnsafeBytes(ByteString.init(copying:)))
        }
        report.notices = endRequest().notices
        return report
    }

    /// Runs a command whose first word is its database.
    private func runPiece(_ words: [ByteString]) throws {
        var arguments = Arguments(words, from: 0)
        keys.database = try arguments.database()
        guard words[1] == SplitRequest.versionCheck else { return try run(Array(arguments.rest())) }
        reply.flag(try keys.watchedVersion(of: words[2]).map { Int($0) } == words[3].integer)
    }
}
