import LockstepStore

/// The subscriptions of this node's clients.
@RedisLoop
final class Subscribers {
    /// One client, which may subscribe to topics.
    @RedisLoop
    final class Subscriber {
        /// The unsent output at which a subscriber is disconnected, as in Redis. Publishers never wait for a subscriber.
        private static let outputBytesMax = 32 << 20

        fileprivate let connection: Connection
        fileprivate(set) var topics: Set<Topic> = []
        fileprivate(set) var shardChannelCount = 0
        /// The rights of the client, which hide the notifications about other keys; nil for all rights.
        @exclusivity(unchecked) var rights: Rights?
        /// The messages that have not been given to the connection.
        fileprivate var messages = Reply()
        /// True while a reply is partly written, or must precede the next message.
        var holdsMessages = false { didSet { flush() } }

        init(_ connection: Connection) { self.connection = connection }

        fileprivate func flush() {
            guard !messages.bytes.isEmpty else { return }
            guard connection.unsentBytes + (holdsMessages ? messages.bytes.count : 0) <= Self.outputBytesMax else {
                messages.truncate(to: 0)
                return connection.close()
            }
            guard !holdsMessages else { return }
            connection.flush()
            connection.send(exchange(&messages.bytes, with: []))
        }
    }

    /// The size at which a subscriber's messages are sent without waiting for ``flush()``.
    private static let unflushedBytesMax = 1 << 16

    private var subscribers: [Topic: [ObjectIdentifier: Subscriber]] = [:]
    private var patterns: [ByteString: Glob] = [:]
    /// The subscribers that have got messages since the last ``flush()``.
    private var unflushed: [Subscriber] = []

    var patternCount: Int { patterns.count }
    var channelCount: Int { subscribers.count - patterns.count }

    func count(of topic: Topic) -> Int { subscribers[topic]?.count ?? 0 }

    func add(_ subscriber: Subscriber, to topic: Topic) {
        if subscriber.topics.insert(topic).inserted, topic.kind == .shardChannel { subscriber.shardChannelCount += 1 }
        subscribers[topic, default: [:]][ObjectIdentifier(subscriber)] = subscriber
        if topic.kind == .pattern { patterns[topic.name] = Glob(topic.name) }
    }

    func remove(_ subscriber: Subscriber, from topic: Topic) {
        if subscriber.topics.remove(topic) != nil, topic.kind == .shardChannel { subscriber.shardChannelCount -= 1 }
        subscribers[topic]?[ObjectIdentifier(subscriber)] = nil
        guard count(of: topic) == 0 else { return }
        subscribers[topic] = nil
        if topic.kind == .pattern { patterns[topic.name] = nil }
    }

    func deliver(_ message: ByteString, on channel: ByteString, isSharded: Bool) {
        send(
            [isSharded ? "smessage" : "message", channel, message],
            to: Topic(channel: channel, isSharded: isSharded))
        for (name, pattern) in patterns where !isSharded && pattern.matches(channel) {
            send(["pmessage", name, channel, message], to: Topic(kind: .pattern, name: name))
        }
    }

    private func send(_ words: [ByteString], to topic: Topic) {
        for (_, subscriber) in subscribers[topic] ?? [:] {
            if let rights = subscriber.rights,
                let key = Notifications.key(of: words[words.count - 1], on: words[words.count - 2]),
                !rights.mayRead(key)
            {
                continue
            }
            if subscriber.messages.bytes.isEmpty || subscriber.holdsMessages { unflushed.append(subscriber) }
            subscriber.messages.usesRESP3 = subscriber.connection.reply.usesRESP3
            subscriber.messages.push(words.count)
            for word in words { subscriber.messages.string(word) }
            // At once, so that the limits of the buffers apply before the next subscriber gets its copy.
            if subscriber.messages.bytes.count > Self.unflushedBytesMax { subscriber.flush() }
        }
    }

    /// Sends a line of `MONITOR`. A monitor that does not read is disconnected like a subscriber.
    func send(line: String, to monitor: Subscriber) {
        monitor.messages.status(line)
        if unflushed.isEmpty { RedisLoop.afterReadingSockets { self.flush() } }
        unflushed.append(monitor)
    }

    /// Sends the delivered messages.
    func flush() { for subscriber in exchange(&unflushed, with: []) { subscriber.flush() } }

    /// Closes the connections of all subscribers. That is the only way to tell them that they may have missed messages.
    func disconnectAll() { for subscriber in subscribers.values.flatMap(\.values) { subscriber.connection.close() } }
}
