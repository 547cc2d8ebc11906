import Lockstep
import LockstepStore
import NIOCore

// The usual commands, which need no task. A read is answered at once, and a write when its batch has run.
extension Session {
    /// The most commands whose keys are looked up at one moment.
    private static let readsMax = 64
    private static let get = Command.all.first { $0.name == "get" }

    /// An attempt to send a request, which was made without a task.
    struct Attempt {
        let caller: Caller
        let result: Result<Response, any Error>
    }

    /// Answers the plain `GET` commands that come next, straight from the input.
    func answerGets() {
        // The usual path checks rights, and shows each command to the monitors and to a slow log with a low threshold.
        guard rights == nil, server.monitors.isEmpty,
            server.slowLog.threshold >= ReplicaStatistics.notedNanoseconds / 1000
        else { return }
        let evictor = server.evictor.tracksUses && touchesKeys ? server.evictor : nil
        let reader = server.dispatcher.reader
        var count = 0
        connection.answerGets { [database] name, reply in
            guard count < Self.readsMax, reader.get(Key(name, in: database), to: &reply) else { return false }
            evictor?.noteUse(of: name)
            if count == 0 { commandStart = .now() }
            count += 1
            return true
        }
        reader.finish()
        noteAnswered(count)
        guard count > 0, let get = Self.get else { return }
        lastCommand = get
        let counters = server.statistics.counters(of: get, [])
        counters.calls += count
        counters.nanoseconds += elapsed
    }

    /// The fate of the first of some reads.
    enum ReadOutcome {
        case answered, needsQuery
        /// The read is the next command again, and the session's next turn is arranged.
        case waitsForMemory
    }

    /// Answers a read, and those that follow it, from this node's replicas.
    func answerReads(beginningWith command: Command, _ words: [ByteString]) -> ReadOutcome {
        reads.append((command, words))
        defer { reads.removeAll(keepingCapacity: true) }
        while reads.count < Self.readsMax, let next = connection.availableCommand() {
            // A malformed command gets its error in its turn.
            guard let command = try? table.command(of: next), command.isPlainRead, mayRun(command, next) else {
                connection.putBack(CollectionOfOne(next))
                break
            }
            reads.append((command, next))
        }
        let reader = server.dispatcher.reader
        let memory = server.replyMemory
        let bytesMax = memory.localBytesMax
        let deadline = memoryDeadline.take() ?? .distantFuture
        let count = reader.answer(
            reads, in: database, to: &connection.reply, bytesMax: bytesMax,
            canWait: memory.isWorthWaiting && .now() < deadline)
        noteAnswered(count)
        let wait = elapsed
        for (command, words) in reads.prefix(count) { noteRun(command, words, wait: wait, among: count) }
        defer { if reader.hasFailures { server.statistics.note(reader.takeFigures()) } }
        if count < reads.count { connection.putBack(reads[max(1, count)...].map(\.words)) }
        guard count == 0, reader.hasLackedMemory, let bytesMax else { return count > 0 ? .answered : .needsQuery }
        connection.putBack(CollectionOfOne(words))
        connection.flush()
        memoryDeadline = min(deadline, .now() + ReplyMemory.waitMax)
        memory.wait(for: connection, above: bytesMax, until: memoryDeadline ?? deadline) { self.beginTurn() }
        return .waitsForMemory
    }

    /// Sends a pipeline of writes, and lets the session go on after the response. Returns false if the pipeline needs a task.
    func beginWrites(_ pipeline: Pipeline) -> Bool {
        guard pipeline.flags.contains(.write), !pipeline.flags.contains(.publishes), let shard = pipeline.shard else {
            return false
        }
        connection.flush()
        let caller = Caller(connection: connection)
        return server.dispatcher.beginUpdate(request(pipeline.commands), in: shard, for: caller) { [self] result in
            guard case .success(let response) = result, response.count > 0, response.notices == nil,
                response.scripts == nil
            else { return start(.pipeline(pipeline, Attempt(caller: caller, result: result))) }
            server.statistics.note(response)
            finish(pipeline, with: response)
            beginTurn()
        }
    }

    /// Runs a pipeline, or at least its first command.
    func run(_ pipeline: Pipeline, after attempt: Attempt?) async {
        let request = request(pipeline.commands)
        do {
            let (response, receivers) = try await perform(
                request, by: pipeline.shard.map { .shard($0) } ?? .keys(positions(of: request)), flags: pipeline.flags,
                after: attempt)
            guard response.count > 0 else {
                if pipeline.hasReads {
                    unmixedCount = pipeline.commands.count
                } else {
                    separateCount = pipeline.commands.count
                }
                connection.putBack(pipeline.commands.dropFirst())
                return await run(pipeline.commands[0])
            }
            finish(pipeline, with: response, receivers)
        } catch {
            guard let error = CommandError(replyingTo: error) else { return isLeaving = true }
            pipeline.reply(with: error, to: &connection.reply)
            server.statistics.note(error, times: pipeline.commands.count)
            database = pipeline.database(after: pipeline.commands.count) ?? database
        }
    }

    func noteAnswered(_ count: Int) {

        separateCount = max(0, separateCount - count)
        unmixedCount = max(0, unmixedCount - count)
    }

    private func finish(_ pipeline: Pipeline, with response: Response, _ receivers: [Topic: Int] = [:]) {
        if response.count < pipeline.commands.count { connection.putBack(pipeline.commands[response.count...]) }
        noteAnswered(response.count)
        let wait = elapsed
        for index in 0..<response.count {
            noteRun(pipeline.kinds[index], pipeline.commands[index], wait: wait, among: response.count)
            if pipeline.kinds[index].flags.contains(.atNode) {
                database = pipeline.database(after: index + 1) ?? database
            }
        }
        noteWatched(response.watched ?? [])
        var start = 0
        for publication in response.publications ?? [] {
            connection.reply.bytes += response.replies[start..<publication.reply.lowerBound]
            let topic = Topic(channel: publication.channel, isSharded: publication.isSharded)
            connection.reply.integer(receivers[topic] ?? 0)
            start = publication.reply.upperBound
        }
        connection.reply.bytes += response.replies[start...]
    }
}
