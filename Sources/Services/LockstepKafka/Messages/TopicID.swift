import LockstepStreams

/// The UUID of a topic (KIP-516), which has the number of its stream.
struct TopicID: Hashable {
    /// The ID that stands for no topic.
    static let zero = TopicID(high: 0, low: 0)
    /// The first half of each topic's ID: "lockstep" in ASCII.
    private static let prefix = 0x6C6F_636B_7374_6570

    var high: Int
    var low: Int

    /// The number of the stream; nil if no topic can have this ID.
    var stream: Int? { high == Self.prefix ? low : nil }
}

extension TopicID {
    init(stream: Int) { self.init(high: Self.prefix, low: stream) }

    /// Returns the ID of a topic, or ``zero`` for nil.
    static func of(_ topic: Topic?) -> TopicID { topic.map { TopicID(stream: $0.number) } ?? .zero }
}

/// A topic as a request names it: by its name, or in later versions by its ID.
struct TopicReference {
    /// The name. For an ID it is empty until ``Session/resolve(_:)`` has found the topic.
    var name = ""
    /// Nil if the request has the name.
    var id: TopicID?

    /// The error if there is no such topic.
    var absence: Refusal {
        Refusal(id == nil ? .unknownTopicOrPartition : .unknownTopicID, "The topic does not exist.")
    }

    /// Returns this topic among the present topics. An ID does not name a later topic of the same name.
    func find(in topics: [String: Topic]) -> Topic? {
        guard let topic = topics[name], id == nil || id == .of(topic) else { return nil }
        return topic
    }
}
