import LockstepFabric
import LockstepProtocol
import Logging

/// The search for a key at which replicas differ, after the audit has found a difference in a ``StateCollection``.
///
/// A request makes every replica capture the collection at the same position, and send its ``KeySketch``. The replica that finds a key
/// tells the others. All hashing runs on other threads, and a replica searches only once.
struct KeySearch {
    enum Step: Codable, Sendable {
        case request(property: String)
        case sketch(KeySketch, version: UInt64)
        case found(key: String, property: String)
        /// Makes every replica vote in an ``AuditPoll``, with the state that it has at this position.
        case vote(poll: UInt64, properties: [String])

        func message() throws -> CallArguments {
            var message = CallArguments()
            message.begin(CallHeader(.search))
            try message.add(self)
            return message
        }
    }

    /// The time for which a replica keeps the captured collection.
    private static let captureLifetime = Duration.seconds(60)

    fileprivate let version: UInt64
    fileprivate let sketches: AsyncStream<KeySketch>.Continuation

    fileprivate init(in collection: any StateCollection, named property: String, at version: UInt64, _ queue: SendQueue)
    {
        let (others, sketches) = AsyncStream.makeStream(of: KeySketch.self)
        self.version = version
        self.sketches = sketches
        Task {
            let own = await BlockingThread.value(named: "lockstep-hash") { KeySketch(collection) }
            try await queue.send(Step.sketch(own, version: version).message(), for: .none)
            let alarm = Task {
                try await sleep(for: Self.captureLifetime)
                sketches.finish()
            }
            defer { alarm.cancel() }
            for await other in others {
                let key = await BlockingThread.value(named: "lockstep-hash") {
                    own.key(of: collection, differingFrom: other)
                }
                guard let key else { continue }
                try await queue.send(Step.found(key: key, property: property).message(), for: .none)
                return
            }
        }
    }
}

extension ActorReplica {
    /// Asks all replicas to search the first of some properties that is a collection.
    func requestSearch(among properties: [String]) {
        guard audit.value.search == nil, let property = properties.first(where: { collection(named: $0) != nil }) else {
            return
        }
        Task { [queue] in try await queue.send(KeySearch.Step.request(property: property).message(), for: .none) }
    }

    func followSearch(_ header: CallHeader, _ message: OrderedMulticast.Message, on actor: isolated Actor) {
        guard !system.isReplaying else { return }
        // The search only adds a key to the report of a divergence, so a malformed step is passed over.
        switch try? header.content(of: message.payload) as KeySearch.Step {
        case .request(let property):
            guard audit.value.search == nil, let collection = collection(named: property) else { return }
            audit.value.search = KeySearch(in: collection, named: property, at: updates, queue)
        case .sketch(let sketch, let version):
            if let search = audit.value.search, search.version == version { search.sketches.yield(sketch) }
        case .found(let key, let property):
            audit.value.search?.sketches.finish()
            guard audit.value.keys.updateValue(key, forKey: property) == nil else { return }
            logger.error(
                "the replicas of a group differ at a key", metadata: ["property": "\(property)", "key": "\(key)"])
        case .vote(let poll, let properties): vote(in: poll, about: properties, on: actor)
        case nil: break
        }
    }

    private func collection(named name: String) -> (any StateCollection)? {
        actor.inIsolation(Self.captureState(of:)).fields.first { $0.name == name }?.collection
    }
}
