import Lockstep
import LockstepCollections
import LockstepStore

/// A channel, a shard channel or a pattern to which clients subscribe.
@Wire
struct Topic: Codable, Sendable, Hashable, Comparable {
    enum Kind: Int, Codable, Sendable, CaseIterable {
        case channel, shardChannel, pattern

        /// The letter before the names of the kind's commands and messages, as in `psubscribe`.
        var prefix: String { ["", "s", "p"][rawValue] }
    }

    let kind: Kind
    let name: ByteString

    static func < (one: Topic, other: Topic) -> Bool {
        (one.kind.rawValue, one.name) < (other.kind.rawValue, other.name)
    }
}

extension Topic {
    init(channel: ByteString, isSharded: Bool) { self.init(kind: isSharded ? .shardChannel : .channel, name: channel) }
}

/// The group of a namespace's servers. It takes messages and wake-ups to all nodes in one order, and knows their subscriptions and
/// addresses. It is in memory, so publishing waits for no disk.
@Replicated
distributed actor Broadcasts: ViewAware {
    @Wire
    enum Post: Codable, Sendable {
        case notice(Notice)
        /// The number of the caller's clients that subscribe to a topic.
        case subscribers(Topic, count: Int)
        case address(NodeAddress)
        /// A wake-up may have been lost, so all blocked clients look at their keys again.
        case wakeAll
        /// The caller's server is about to stop.
        case leaving
        case settings(ServerSettings)
        /// The caller's clients have used the keys with these hashes.
        case used([UInt32])
    }

    /// An event for the node of the replica.
    enum Event: Sendable {
        case posts([Post])
        /// The messages of a shard have arrived, and have these numbers of receivers.
        case delivered(ticket: UInt64, counts: [Topic: Int])
    }

    /// The most topics that a script's request carries although the script has not asked for them.
    private static let fewTopicsMax = 16
    /// The most bytes of the names of those topics, because the log keeps the request.
    private static let fewTopicBytesMax = 1024

    /// The numbers of subscribers, by the incarnation of their node.
    private var subscribers = ReplicatedSortedMap<Topic, [UInt64: Int]>()
    private var addressesByIncarnation = ReplicatedSortedMap<UInt64, NodeAddress>()
    @Local private var listener: @Sendable (Event) -> Void

    init(actorSystem: LockstepSystem, listener: @escaping @Sendable (Event) -> Void) {
        self.actorSystem = actorSystem
        self.listener = listener
    }

    /// Returns for each post the number of clients that receive it.
    distributed func post(_ batches: [[Post]]) -> [[Int]] {
        listener(.posts(batches.flatMap(\.self)))
        return batches.map { $0.map(apply) }
    }

    /// Takes the messages of a script or a transaction from their shard.
    distributed func relay(_ delivery: Publisher.Delivery) {
        var counts: [Topic: Int] = [:]
        listener(.posts(delivery.messages.map(Post.notice)))
        guard delivery.ticket != Publisher.noTicket else { return }
        for case .message(_, let channel, let isSharded) in delivery.messages {
            let topic = Topic(channel: channel, isSharded: isSharded)
            counts[topic] = receiverCount(of: topic)
        }
        listener(.delivered(ticket: delivery.ticket, counts: counts))
    }

    private func apply(_ post: Post) -> Int {
        switch post {
        case .notice(.message(_, let channel, let isSharded)):
            return receiverCount(of: Topic(channel: channel, isSharded: isSharded))
        case .subscribers(let topic, let count): setCount(count, of: topic, at: context.caller.incarnation)
        case .address(let address): addressesByIncarnation[context.caller.incarnation] = address
        case .leaving: addressesByIncarnation[context.caller.incarnation] = nil
        case .notice, .wakeAll, .settings, .used: break
        }
        return 0
    }

    private func receiverCount(of channel: Topic) -> Int {
        let patterns =
            channel.kind == .channel ? topics(of: .pattern).filter { Glob($0.name).matches(channel.name) } : []
        return (patterns + [channel]).reduce(0) { $0 + count(of: $1) }
    }

    private func count(of topic: Topic) -> Int { subscribers[topic]?.anyOrder.reduce(0) { $0 + $1.value } ?? 0 }

    private func setCount(_ count: Int, of topic: Topic, at incarnation: UInt64) {
        subscribers[topic, default: [:]][incarnation] = count > 0 ? count : nil
        if subscribers[topic]?.isEmpty == true { subscribers[topic] = nil }
    }

    private var hasFewTopics: Bool {
        subscribers.count <= Self.fewTopicsMax && subscribers.map(\.key.name).byteCount <= Self.fewTopicBytesMax
    }

    private func topics(of kind: Topic.Kind) -> [Topic] {
        subscribers[Topic(kind: kind, name: "")...].prefix { $0.key.kind == kind }.map(\.key)
    }

    @Query distributed func names(of kind: Topic.Kind) -> [ByteString] { topics(of: kind).map(\.name) }

    @Query distributed func counts(of topics: [Topic]) -> [Int] { topics.map(count) }

    /// Returns the receivers of at least some channels, or of all channels for nil.
    @Query distributed func receivers(of channels: Set<Receivers.Channel>?) -> Receivers {
        if let channels, !hasFewTopics {
            let counts = channels.anyOrder.map { channel in
                (channel, receiverCount(of: Topic(channel: channel.name, isSharded: channel.isSharded)))
            }
            return .ofChannels(Dictionary(uniqueKeysWithValues: counts))
        }
        var counts: [Receivers.Channel: Int] = [:]
        var patterns: [ByteString: Int] = [:]
        for (topic, _) in subscribers {
            if topic.kind == .pattern {
                patterns[topic.name] = count(of: topic)
            } else {
                counts[Receivers.Channel(topic.name, isSharded: topic.kind == .shardChannel)] = count(of: topic)
            }
        }
        return .ofAll(channels: counts, patterns: patterns)
    }

    /// Returns the address of each node's server, by the node's incarnation.
    @Query distributed func addresses() -> ReplicatedSortedMap<UInt64, NodeAddress> { addressesByIncarnation }

    func viewChanged(_ view: GroupView) {
        for member in view.gone {
            addressesByIncarnation[member.incarnation] = nil
            for (topic, counts) in subscribers where counts[member.incarnation] != nil {
                setCount(0, of: topic, at: member.incarnation)
            }
        }
        // A node that has died may have pushed an element without announcing it.
        if !view.gone.isEmpty { listener(.posts([.wakeAll])) }
    }
}
