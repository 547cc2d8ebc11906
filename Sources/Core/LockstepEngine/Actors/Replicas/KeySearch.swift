import LockstepFabric
import LockstepProtocol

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

    private let version: UInt64
    private let sketches: AsyncStream<KeySketch>.Continuation

    /// Sends the sketch of a collection, and then compares the sketches that ``add(_:of:)`` is given.
    init(in collection: any StateCollection, named property: String, at version: UInt64, _ queue: SendQueue) {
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

    /// Takes a replica's sketch, unless the sketch belongs to a search at another version.
    func add(_ sketch: KeySketch, of version: UInt64) {
        if version == self.version { sketches.yield(sketch) }
    }

    /// Ends the search, because a replica has found a key.
    func finish() { sketches.finish() }
}
