import LockstepStreams

/// The partitions of a request by their topics, each with the fields that the request has for it.
struct AskedPartitions<Item> {
    /// The present topics by their names.
    let topics: [String: Topic]
    /// The partitions that exist, and that the user may use.
    private(set) var addresses: [PartitionAddress] = []
    /// The fields for each of ``addresses``.
    private(set) var items: [Item] = []
    private var layout: [(topic: TopicReference, partitions: [(index: Int, refusal: Refusal?)])] = []

    /// Throws if a partition occurs twice, which would let a small request cause much work.
    ///
    /// - Parameter access: The right that the user needs for a topic; nil for any right.
    init(
        _ asked: [(topic: TopicReference, items: [Item])], index: (Item) -> Int,
        needing access: ((String) -> KafkaAccess)?, in session: Session
    ) async throws {
        let references = try await session.resolve(asked.map(\.topic))
        topics = try await session.streams.topics(references.map(\.name))
        var seen = Set<PartitionAddress>()
        for (reference, partitions) in zip(references, asked.map(\.items)) {
            let topic = reference.find(in: topics)
            let isAllowed = access.map { session.allows($0(reference.name)) } ?? session.maySee(reference.name)
            let refusals: [Refusal?] = try partitions.map { item in
                // An unknown ID has no name to which a user could have a right.
                if topic == nil, reference.id != nil { return reference.absence }
                guard isAllowed else { return Refusal(.topicAuthorizationFailed, "") }
                guard let topic, topic.homes.indices.contains(index(item)) else {
                    return Refusal(.unknownTopicOrPartition, "")
                }
                guard seen.insert(topic[index(item)]).inserted else { throw ByteReader.Malformed() }
                addresses.append(topic[index(item)])
                items.append(item)
                return nil
            }
            layout.append((reference, zip(partitions, refusals).map { (index($0), $1) }))
        }
    }

    /// Takes the partitions of a request that has the names of its topics in all versions.
    init(
        _ asked: [(name: String, items: [Item])], index: (Item) -> Int, needing access: ((String) -> KafkaAccess)?,
        in session: Session
    ) async throws {
        try await self.init(
            asked.map { (topic: TopicReference(name: $0), items: $1) }, index: index, needing: access, in: session)
    }

    var hasRefusals: Bool { layout.contains { $0.partitions.contains { $0.refusal != nil } } }

    /// Returns the answers by topic, from an outcome for each of ``addresses``.
    func answers<Value, Answer>(
        _ outcomes: [Result<Value, any Error>], _ answer: (_ index: Int, ErrorCode, Value?) -> Answer
    ) -> [(topic: TopicReference, partitions: [Answer])] {
        var outcomes = outcomes.makeIterator()
        return layout.map { topic, partitions in
            let answers = partitions.map { index, refusal in
                guard refusal == nil, let outcome = outcomes.next() else {
                    return answer(index, refusal?.code ?? .none, nil)
                }
                return answer(
                    index, outcome.failure.map { Refusal($0)?.code ?? .notLeaderOrFollower } ?? .none, outcome.value)
            }
            return (topic, answers)
        }
    }

    /// Returns the errors by topic, from a code for each of ``addresses``, or from one refusal for all of them.
    func errors(_ codes: Result<[ErrorCode], Refusal>) -> [TopicErrors] {
        let outcomes: [Result<ErrorCode, any Error>] = addresses.indices.map {
            .success(codes.value?[$0] ?? codes.code)
        }
        return answers(outcomes) { TopicErrors.Partition(partitionIndex: $0, errorCode: $2 ?? $1) }.map {
            TopicErrors(name: $0.name, partitions: $1)
        }
    }
}
