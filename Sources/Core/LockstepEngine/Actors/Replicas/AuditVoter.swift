import LockstepFabric
import Logging
import Synchronization

/// A replica's part in the polls that decide which replicas are kept, once replicas differ. `docs/internals/divergence.md` has the rules.
final class AuditVoter {
    /// The state that the voter shares with the threads that hash.
    private final class Ballots: Sendable {
        /// The last poll in which the replica has begun to vote.
        let poll = Atomic<UInt64>(0)
        /// The properties whose equal values were found to have different hashes.
        let incomparable = Mutex<Set<String>>([])
    }

    /// The most properties of one poll, whose names must fit into a message.
    private static let polledPropertiesMax = 16

    private let ballots = Ballots()
    /// The pauses between this view's requests for a poll, by the member that differs.
    private var requests: [String: RepairBackoff] = [:]
    private let firstPause: Duration
    private let queue: SendQueue
    private let logger: Logger

    init(firstPause: Duration, _ queue: SendQueue, _ logger: Logger) {
        self.firstPause = firstPause
        self.queue = queue
        self.logger = logger
    }

    func beginView() { requests = [:] }

    /// Asks the catalogue for a poll, because a member has reported other hashes of some properties.
    func requestPoll(about differing: [String], with member: String, wasEqual: Bool) {
        let incomparable = ballots.incomparable.withLock { $0 }
        // The runtime's own state holds encoded arguments and results, whose bytes may differ between healthy replicas.
        let properties = differing.filter { !$0.hasPrefix("lockstep.") && !incomparable.contains($0) }
        var backoff = requests[member, default: RepairBackoff(firstPause: firstPause)]
        guard !properties.isEmpty, backoff.end <= now() else { return }
        let pause = backoff.nextPause(at: now())
        requests[member] = backoff
        let polled = Array(properties.prefix(Self.polledPropertiesMax))
        queue.poller.announce(
            .suspect(member: member, properties: polled, wasEqual: wasEqual), in: queue.group, after: pause)
    }

    /// Asks all replicas for their ballots, at one position of the group's order.
    func requestBallots(for poll: AuditPoll) {
        guard queue.sends else { return }
        let step = KeySearch.Step.vote(poll: poll.number, properties: poll.properties)
        Task { [queue] in try await queue.send(step.message(), for: .none) }
    }

    /// Hashes some properties as they are at this position, on another thread, and sends the ballot to the catalogue.
    func vote(in poll: UInt64, about properties: [String], at version: UInt64, capture: () -> CapturedState) {
        guard poll > ballots.poll.load(ordering: .relaxed) else { return }
        ballots.poll.store(poll, ordering: .relaxed)
        let fields = capture().fields.filter { properties.contains($0.name) }
        BlockingThread.run(named: "lockstep-hash") { [ballots, queue, logger] in
            let hasher = CanonicalHash { ballots.poll.load(ordering: .relaxed) == poll }
            var hashes: [String: UInt64] = [:]
            for field in fields where !ballots.incomparable.withLock({ $0.contains(field.name) }) {
                hashes[field.name] = hasher.hash(of: field)
                guard hasher.isWanted() else { return }
                guard hashes[field.name] == nil else { continue }
                ballots.incomparable.withLock { _ = $0.insert(field.name) }
                logger.warning(
                    "equal values of a property have different encodings, so a difference in it stops no replica",
                    metadata: ["property": "\(field.name)", "fix": "let `encode(to:)` write in a sorted order"])
            }
            let ballot = AuditPoll.Ballot(version: version, hashes: hashes)
            queue.poller.announce(.ballot(ballot, poll: poll), in: queue.group, after: .zero)
        }
    }
}
