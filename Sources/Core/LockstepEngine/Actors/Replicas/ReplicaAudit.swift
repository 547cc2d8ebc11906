import LockstepFabric
import LockstepProtocol
import Logging

/// Audits one replica. It hashes the state at the agreed versions, and compares the hashes with the reports of the other replicas. After
/// a difference it asks for a poll, and searches for a key that differs. `docs/internals/divergence.md` has the rules.
final class ReplicaAudit<Actor: ReplicatedActor>: AuditRunner {
    /// True if the audit also compares the results of updates.
    let comparesResults: Bool
    /// The hash of all results so far.
    private var resultsHash: UInt64 = 0
    @exclusivity(unchecked) private var hashes: StateAudit
    /// The time for which the last report occupied the replica, in nanoseconds. The next report takes about as long.
    private var delay = Int64.max
    private let ofLargeState = LargeStateHash()
    /// True once the log has said that large properties are not compared.
    private var hasLeftOutProperties = false
    private var search: KeySearch?
    private let voter: AuditVoter
    /// Nil unless this is the hosted replica of a group that saves evidence.
    private let evidence: EvidenceFile?
    private let instance: ActorInstance<Actor>
    private let counts: ThreadBound<ReplicaCounts>
    private let watch: MethodWatch
    private let queue: SendQueue
    private let metrics: GroupMetrics
    private let logger: Logger

    private var system: LockstepSystem { instance.system }
    private var updates: UInt64 { counts.value.updates }

    init(
        _ options: GroupOptions, evidence: EvidenceFile?, _ instance: ActorInstance<Actor>,
        _ counts: ThreadBound<ReplicaCounts>, _ watch: MethodWatch, _ queue: SendQueue, _ metrics: GroupMetrics,
        _ logger: Logger
    ) {
        comparesResults = options.auditsAll
        hashes = StateAudit(interval: options.auditInterval, leavesOut: !options.auditsAll)
        voter = AuditVoter(firstPause: options.repairPause, queue, logger)
        self.evidence = evidence
        self.instance = instance
        self.counts = counts
        self.watch = watch
        self.queue = queue
        self.metrics = metrics
        self.logger = logger
    }

    /// The first difference between this replica and another, if there is one.
    var divergence: GroupStatus.Divergence? { hashes.divergence }

    /// Begins a view that lacks some replicas of the previous view.
    func beginView(without members: [String]) {
        hashes.forget(members)
        voter.beginView()
    }

    /// Forgets the hashes of the previous state, because the replica was given another state.
    func forgetHashes() { hashes.forgetHashes(upTo: updates) }

    // MARK: - Hashing

    /// Returns true if the state of a version is to be reported.
    @inline(__always)
    func isDue(_ version: UInt64) -> Bool { hashes.isDue(version) }

    /// Returns true if the state of a version is to be reported, and the report takes longer than a short method.
    @inline(__always)
    func takesLong(at version: UInt64) -> Bool { isDue(version) && delay > MethodPace.limit }

    /// Adds the result or the error of an update to the hash of the results.
    func note(result: EncodedAnswer) {
        precondition(comparesResults, "only an audit of all results hashes a result")
        switch result {
        case .success(let bytes): resultsHash = bytes.withUnsafeBytes { StableHash.of($0, seed: resultsHash) }
        case .failure(let error):
            resultsHash = StableHash.mix(resultsHash, StableHash.of((error.cause ?? error).comparableName))
        }
    }

    /// Captures the current state, and returns a closure that hashes it on any thread.
    func captureHash() -> @Sendable () -> StateHasher {
        nonisolated(unsafe) let watch = watch
        let hash = instance.actor.inIsolation { actor in
            InstanceState<Actor>.captureHash(of: actor) { state in
                state = state.replacingStoredMaps { try $1.write($0.map.scannedHash()) }
                watch.watchCopies(of: &state)
            }
        }
        guard comparesResults else { return hash }
        return { [resultsHash] in
            var hasher = hash()
            hasher.combine(resultsHash, named: GroupStatus.Divergence.results)
            return hasher
        }
    }

    /// Hashes this replica's state for the others, a large one on another thread.
    func report(on actor: isolated Actor) {
        guard !system.isReplaying else { return }
        let began = now()
        if let hash = ofLargeState.take(), hash.version > hashes.restoredVersion { publish(hash) }
        var hasher = InstanceState<Actor>.hash(of: actor, isQuick: hashes.leavesOut)
        if comparesResults {
            hasher.combine(resultsHash, named: GroupStatus.Divergence.results)
            // Replicas whose states have differed once never have equal hashes again.
            resultsHash = hasher.finalize()
        }
        if !hasher.isFull {
            publish(StateAudit.Hash(hasher: hasher, version: updates, began: began, ended: now()))
        } else {
            ofLargeState.begin(version: updates) {
                InstanceState<Actor>.captureHash(of: actor, leaveOutLargeProperties)
            }
        }
        delay = now() - began
        watch.beginTiming()
    }

    /// Keeps the audit from holding large standard collections, which the next update would copy.
    private func leaveOutLargeProperties(of state: inout CapturedState) {
        guard case let fixes = state.largeProperties, !fixes.isEmpty else { return }
        state = state.withoutLargeProperties
        guard !exchange(&hasLeftOutProperties, with: true) else { return }
        logger.warning(
            "the audit no longer compares a large standard collection, and each snapshot or method that can throw will make an update copy it",
            metadata: ["fix": "\(fixes.joined(separator: "; "))"])
    }

    /// Sends a hash to the other members, and compares it with their reports that arrived earlier.
    private func publish(_ hash: StateAudit.Hash) {
        let report = hashes.note(hash)
        // The report is dropped if the ring is full. A member that does not send only compares.
        _ = try? queue.trySend(CallArguments(message: report.message), for: .none)
        for (member, report) in hashes.takeEarly(of: hash.version) { compare(report, of: member) }
    }

    // MARK: - Comparing

    /// Compares the report in a message with the hash of this replica.
    func compare(_ message: OrderedMulticast.Message) {
        guard let report = StateAudit.Report(message.payload), message.sender != system.place else { return }
        compare(report, of: system.member(message.sender).name)
    }

    private func compare(_ report: StateAudit.Report, of member: String) {
        let ignored = queue.unavailableMethods.incomparableProperties
        let (properties, isNew) = hashes.compare(report, of: member, except: ignored)
        guard !properties.isEmpty else { return }
        voter.requestPoll(about: properties, with: member, wasEqual: hashes.onceEqual.contains(member))
        guard isNew else { return }
        guard let divergence else { preconditionFailure("the audit must keep a new difference") }
        metrics.noteDivergence()
        logger.error("the replicas of a group differ: \(divergence)")
        requestSearch(among: divergence.properties)
    }

    // MARK: - After a difference

    /// Asks all replicas to search the first of some properties that is a collection.
    private func requestSearch(among properties: [String]) {
        guard search == nil, let property = properties.first(where: { collection(named: $0) != nil }) else {
            return
        }
        Task { [queue] in try await queue.send(KeySearch.Step.request(property: property).message(), for: .none) }
    }

    /// Takes the step of a search or of a poll that a message carries.
    func followSearch(_ header: CallHeader, _ message: OrderedMulticast.Message, on actor: isolated Actor) {
        guard !system.isReplaying else { return }
        // The search only adds a key to the report of a divergence, so a malformed step is passed over.
        switch try? header.content(of: message.payload) as KeySearch.Step {
        case .request(let property):
            guard search == nil, let collection = collection(named: property) else { return }
            search = KeySearch(in: collection, named: property, at: updates, queue)
        case .sketch(let sketch, let version):
            search?.add(sketch, of: version)
        case .found(let key, let property):
            search?.finish()
            guard hashes.note(key: key, of: property) else { return }
            logger.error(
                "the replicas of a group differ at a key", metadata: ["property": "\(property)", "key": "\(key)"])
        case .vote(let poll, let properties):
            voter.vote(in: poll, about: properties, at: updates) { InstanceState<Actor>.capture(of: actor) }
        case nil: break
        }
    }

    private func collection(named name: String) -> (any StateCollection)? {
        instance.actor.inIsolation(InstanceState<Actor>.capture(of:)).fields.first { $0.name == name }?.collection
    }

    func requestBallots(for poll: AuditPoll) { voter.requestBallots(for: poll) }

    func saveEvidence(because reason: String) {
        logger.error("a replica has stopped serving", metadata: ["reason": "\(reason)"])
        guard let evidence else { return }
        var state = instance.captureState()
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
