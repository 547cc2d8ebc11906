import LockstepFabric
import Logging
import Synchronization

/// The part of a replica's polls that the replica shares with the threads that hash.
final class BallotWork: Sendable {
    /// The last poll in which the replica has begun to vote.
    let poll = Atomic<UInt64>(0)
    /// The properties whose equal values were found to have different hashes.
    let incomparable = Mutex<Set<String>>([])
}

// A replica's part in the decisions about replicas that differ. `docs/internals/divergence.md` has the rules.
extension ActorReplica {
    /// The most properties of one poll, whose names must fit into a message.
    private static var polledPropertiesMax: Int { 16 }

    /// Asks the catalogue for a poll, because a member has reported other hashes of some properties.
    func requestPoll(about differing: [String], with member: String) {
        let incomparable = ballots.incomparable.withLock { $0 }
        // The runtime's own state holds encoded arguments and results, whose bytes may differ between healthy replicas.
        let properties = differing.filter { !$0.hasPrefix("lockstep.") && !incomparable.contains($0) }
        var backoff = audit.value.pollRequests[member] ?? RepairBackoff(firstPause: repairPause)
        guard !properties.isEmpty, backoff.end <= now() else { return }
        let pause = backoff.nextPause(at: now())
        audit.value.pollRequests[member] = backoff
        let polled = Array(properties.prefix(Self.polledPropertiesMax))
        let wasEqual = audit.value.onceEqual.contains(member)
        queue.poller.announce(
            .suspect(member: member, properties: polled, wasEqual: wasEqual), in: queue.group, after: pause)
    }

    package func requestBallots(for poll: AuditPoll) {
        guard queue.sends else { return }
        let step = KeySearch.Step.vote(poll: poll.number, properties: poll.properties)
        Task { [queue] in try await queue.send(step.message(), for: .none) }
    }

    /// Hashes some properties as they are at this position, on another thread, and sends the ballot to the catalogue.
    func vote(in poll: UInt64, about properties: [String], on actor: isolated Actor) {
        guard poll > ballots.poll.load(ordering: .relaxed) else { return }
        ballots.poll.store(poll, ordering: .relaxed)
        let fields = Self.captureState(of: actor).fields.filter { properties.contains($0.name) }
        BlockingThread.run(named: "lockstep-hash") { [ballots, queue, logger, version = updates] in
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

    package func saveEvidence(because reason: String) {
        logger.error("a replica has stopped serving", metadata: ["reason": "\(reason)"])
        guard let evidence else { return }
        var state = captureState()
        // The rows on disk may not fit into memory.
        if system.database != nil { state = state.replacingStoredMaps { try $1.write("on disk") } }
        BlockingThread.run(named: "lockstep-state") { [state, logger, version = updates] in
            do {
                try evidence.save(state)
                logger.notice(
                    "the state of a replica is saved as evidence",
                    metadata: ["file": "\(evidence.path)", "version": "\(version)"])
            } catch {
                logger.error("the state of a replica cannot be saved as evidence", metadata: ["reason": "\(error)"])
            }
        }
    }
}
