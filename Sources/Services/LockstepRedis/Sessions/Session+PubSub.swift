import LockstepStore

extension Session {
    /// The size after which a call gets no further `PUBLISH` command, so that other clients get their turn.
    private static let publishedBytesMax = 1 << 17

    /// Publishes a message, together with those of the `PUBLISH` commands that have arrived after it.
    func publish(_ command: Command, _ words: [ByteString]) async {
        var commands = [words]
        var bytes = words.byteCount
        while !connection.isMuted, let next = connection.availableCommand() {
            bytes += next.byteCount
            // A malformed command is put back, and gets its error in its turn.
            guard bytes < Self.publishedBytesMax, (try? table.command(of: next)) === command, mayRun(command, next)
            else {
                connection.putBack(CollectionOfOne(next))
                break
            }
            commands.append(next)
        }
        let posts = commands.map {
            Broadcasts.Post.notice(.message($0[2], channel: $0[1], isSharded: command.name == "spublish"))
        }
        for words in commands.dropFirst() { noteRun(command, words, wait: 0) }
        let former = exchange(&subscriber.holdsMessages, with: true)
        await answering(posts.count) {
            for count in try await server.broadcaster.post(posts, for: connection) { reply.integer(count) }
        }
        subscriber.holdsMessages = former
    }

    /// Subscribes or unsubscribes, and confirms that when all nodes know it. Without names, it unsubscribes from all topics of the kind.
    func changeSubscriptions(of kind: Topic.Kind, named names: ArraySlice<ByteString>, adding: Bool) async {
        let topics =
            names.isEmpty
            ? subscriber.topics.filter { $0.kind == kind }.sorted() : names.map { Topic(kind: kind, name: $0) }
        // Redis counts shard channels apart from channels and patterns.
        var count =
            kind == .shardChannel
            ? subscriber.shardChannelCount : subscriber.topics.count - subscriber.shardChannelCount
        var confirmations = Reply(usesRESP3: reply.usesRESP3)
        for topic in topics.isEmpty ? [nil] : topics as [Topic?] {
            if let topic, subscriber.topics.contains(topic) != adding {
                if adding {
                    server.subscribers.add(subscriber, to: topic)
                } else {
                    server.subscribers.remove(subscriber, from: topic)
                }
                count += adding ? 1 : -1
            }
            confirmations.push(3)
            confirmations.string(ByteString("\(kind.prefix)\(adding ? "" : "un")subscribe"))
            confirmations.string(topic?.name)
            confirmations.integer(count)
        }
        // A confirmation comes after the messages of a topic that was left, and before those of a new topic.
        let former = exchange(&subscriber.holdsMessages, with: adding || subscriber.holdsMessages)
        await announce(topics)
        if connection.isMuted { connection.send(confirmations.bytes) } else { reply.bytes += confirmations.bytes }
        subscriber.holdsMessages = former
    }

    func unsubscribeFromAll() async {
        let topics = Array(subscriber.topics)
        for topic in topics { server.subscribers.remove(subscriber, from: topic) }
        await announce(topics)
    }

    /// Tells all nodes the numbers of this node's subscribers. If that fails, the node is cut off, and the client should try another.
    private func announce(_ topics: [Topic]) async {
        guard !topics.isEmpty else { return }
        do {
            try await server.broadcaster.post(topics.map { .subscribers($0, count: server.subscribers.count(of: $0)) })
        } catch {
            isLeaving = true
        }
    }

    func describeSubscriptions(_ arguments: inout Arguments) async throws {
        let action = try arguments.next().uppercased
        let kind = action.starts(with: "SHARD".utf8) ? Topic.Kind.shardChannel : .channel
        let group = server.broadcaster.group
        switch action {
        case "NUMPAT": reply.integer(try await group.names(of: .pattern).count)
        case "NUMSUB", "SHARDNUMSUB":
            let names = arguments.rest()
            let counts = try await group.counts(of: names.map { Topic(kind: kind, name: $0) })
            reply.array(2 * names.count)
            for (name, count) in zip(names, counts) { reply.field(name, number: count) }
        default:
            let pattern = Glob(arguments.isEmpty ? "*" : try arguments.next())
            try arguments.finish()
            reply.strings(try await group.names(of: kind).filter(pattern.matches))
        }
    }
}
