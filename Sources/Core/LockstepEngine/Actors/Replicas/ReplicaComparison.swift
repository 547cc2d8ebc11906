import LockstepFabric
import LockstepProtocol
import Logging
import Synchronization

/// Hides the updates of a replica while the group mixes builds, until the other replicas have reported the same results and the same
/// state. A replica that differs asks to be refilled. `docs/internals/divergence.md` has the rules.
final class ReplicaComparison<Actor: ReplicatedActor>: ComparisonRunner {
    /// True while the replicas run different builds.
    @exclusivity(unchecked) private(set) var isActive = false
    /// The last version that callers and the outside may see; nil if they may see all.
    private(set) var shownVersion: UInt64?
    private var comparison: BuildComparison?
    /// The state at the beginning of the open round.
    private var compared: (version: UInt64, state: CapturedState)?
    private var isTrusted = true
    /// False in a view that began before the replica's state was announced, until the replica has caught up. The rounds of that time are
    /// over, or do not wait for it.
    private var takesPart = true
    /// True while a request of this replica is on its way.
    private var isRequesting = false
    /// Gets an answer at the first agreement after a state has arrived.
    private var firstAgreement: PendingReply?
    private var hasNamedLargeProperties = false
    private let doubts = Doubts()
    private let instance: ActorInstance<Actor>
    private let queue: SendQueue
    private let logger: Logger

    /// The state that the comparison shares with the thread that examines a difference.
    private final class Doubts: Sendable {
        /// The properties whose equal values were found to have different hashes.
        let incomparable = Mutex<Set<String>>([])
        /// True while a difference is examined, and for the rest of the view once it is proved.
        let isExamining = Atomic<Bool>(false)
    }

    private var system: LockstepSystem { instance.system }

    init(_ instance: ActorInstance<Actor>, _ queue: SendQueue, _ logger: Logger) {
        self.instance = instance
        self.queue = queue
        self.logger = logger
    }

    // MARK: - Views and states

    func begin(_ plan: BuildComparison.Plan?) {
        guard plan != nil || isActive || !isTrusted else { return }
        comparison = plan.map(BuildComparison.init)
        compared = nil
        isRequesting = false
        doubts.isExamining.store(false, ordering: .relaxed)
        guard let plan else { return end() }
        takesPart = plan.isWhole
        if !plan.isWhole { isTrusted = false }
        if !exchange(&isActive, with: true) { limit(to: isTrusted ? system.version : 0) }
        if !isTrusted { queue.hidden.hide(version: system.version) }
        if queue.hidden.isHiding { request() }
    }

    private func end() {
        isActive = false
        isTrusted = true
        takesPart = true
        limit(to: nil)
        firstAgreement.take()?.succeed(())
    }

    /// Continues from a state that was transferred or replayed.
    func noteReplacedState() {
        isActive = false
        comparison = nil
        isTrusted = false
        takesPart = false
    }

    func join(_ agreement: PendingReply) {
        takesPart = true
        guard isActive, !isTrusted else { return agreement.succeed(()) }
        guard queue.sends else {
            // A replica without a ring cannot ask for a round, and is compared after the next update.
            limit(to: system.version)
            return agreement.succeed(())
        }
        firstAgreement = agreement
        request()
    }

    /// Hides the state that an update has just changed.
    func noteUpdate() {
        queue.hidden.hide(version: system.version)
        if comparison?.leads == true { request() }
    }

    private func limit(to version: UInt64?) {
        shownVersion = version
        queue.changes.limit(to: version)
        queue.hidden.show(upTo: version ?? .max)
    }

    // MARK: - Rounds

    private func request() {
        guard let comparison, comparison.round == nil, takesPart, queue.sends, !isRequesting, !system.isReplaying
        else { return }
        isRequesting = true
        Self.send(.request(view: comparison.plan.view), through: queue)
    }

    private static func send(_ message: BuildComparison.Message, through queue: SendQueue) {
        // An error means that the view or the group has ended, and its round with it.
        guard (try? queue.trySend(message.encoded, for: .none)) == nil else { return }
        Task(executorPreference: PollerTasks(queue.poller)) { try await queue.send(message.encoded, for: .none) }
    }

    /// Takes the step that a message carries.
    func receive(_ header: CallHeader, _ message: OrderedMulticast.Message, on actor: isolated Actor) {
        guard let plan = comparison?.plan, !system.isReplaying else { return }
        // Only the runtime writes these bytes. A message of an earlier view may have been sent again in this view.
        switch try? header.content(of: message.payload) as BuildComparison.Message {
        case .request(view: plan.view):
            if message.sender == plan.place { isRequesting = false }
            comparison?.beginRound(at: message.position, of: message.sender)
            report(in: message.position, of: plan, on: actor)
        case .report(let report, view: plan.view, let round):
            note(report, of: message.sender, in: round)
        default: break
        }
    }

    /// Reports the hashes of the present state. A large state is hashed on another thread.
    private func report(in round: UInt64, of plan: BuildComparison.Plan, on actor: isolated Actor) {
        guard queue.sends ? comparison?.reporters.contains(plan.place) == true : takesPart else {
            return comparison?.skipRound() ?? ()
        }
        let state = InstanceState<Actor>.capture(of: actor)
        if !hasNamedLargeProperties, case let fixes = state.largeProperties, !fixes.isEmpty {
            hasNamedLargeProperties = true
            logger.warning(
                "calls are slow while the builds differ, because each comparison hashes a large standard collection",
                metadata: ["fix": "\(fixes.joined(separator: "; "))"])
        }
        guard let results = system.resultsHash else { preconditionFailure("a comparison must hash the results") }
        compared = (system.version, state)
        let blank = BuildComparison.Report(properties: [:], results: results, isTrusted: isTrusted)
        let makeReport: @Sendable (StateHasher) -> BuildComparison.Report = { [doubts] hasher in
            let incomparable = doubts.incomparable.withLock { $0 }.union(plan.incomparable)
            var report = blank
            // The runtime's own state holds encoded arguments and results, whose bytes may differ between releases.
            for field in hasher.fields where !field.name.hasPrefix("lockstep.") && !incomparable.contains(field.name) {
                report.properties[field.nameHash] = field.hash
            }
            return report
        }
        let hasher = InstanceState<Actor>.hash(of: actor, isQuick: queue.sends)
        guard queue.sends else { return note(makeReport(hasher), of: plan.place, in: round) }
        guard hasher.isFull else {
            return Self.send(.report(makeReport(hasher), view: plan.view, round: round), through: queue)
        }
        BlockingThread.run(named: "lockstep-hash") { [queue, hash = InstanceState<Actor>.captureHash(of: actor)] in
            Self.send(.report(makeReport(hash()), view: plan.view, round: round), through: queue)
        }
    }

    private func note(_ report: BuildComparison.Report, of place: Int, in round: UInt64) {
        guard let verdict = comparison?.note(report, of: place, in: round) else { return }
        guard let compared = compared.take(), let plan = comparison?.plan else {
            preconditionFailure("a replica must have reported in a round that it ends")
        }
        switch verdict {
        case .agreed:
            isTrusted = true
            limit(to: compared.version)
            firstAgreement.take()?.succeed(())
        case .waits: break
        case .lost(let winner, let own, let kept, let losers):
            examine(compared.state, own: own, kept: kept, of: winner, losers: losers, in: plan.view)
        }
        if queue.hidden.isHiding, comparison?.leads == true { request() }
    }

    // MARK: - A difference

    /// Asks for the refill of the replicas that differ, unless the difference lies only in the way in which equal values are encoded.
    private func examine(
        _ state: CapturedState, own: BuildComparison.Report, kept: BuildComparison.Report,
        of winner: ClusterView.Member,
        losers: Set<UInt64>, in view: UInt64
    ) {
        guard !doubts.isExamining.exchange(true, ordering: .relaxed) else { return }
        let nameHashes = own.differingProperties(from: kept)
        let results = own.results != kept.results ? [GroupStatus.Divergence.results] : []
        BlockingThread.run(named: "lockstep-hash") { [doubts, queue, logger] in
            var hasher = StateHasher(keepingFields: true)
            state.hash(into: &hasher)
            let names = Set(hasher.fields.filter { nameHashes.contains($0.nameHash) }.map(\.name))
            let canonical = CanonicalHash { true }
            let incomparable = state.fields.filter { names.contains($0.name) && canonical.hash(of: $0) == nil }.map(
                \.name)
            doubts.incomparable.withLock { $0.formUnion(incomparable) }
            let differing = names.subtracting(incomparable).sorted() + results
            guard !differing.isEmpty else {
                doubts.isExamining.store(false, ordering: .relaxed)
                return Self.send(.request(view: view), through: queue)
            }
            logger.error(
                "this build has computed other results or another state than the build of another member, so its replica is refilled before a caller sees them",
                metadata: [
                    "member": "\(winner.name)", "differences": "\(differing.joined(separator: ", "))",
                    "fix": "Let a changed method check `context.level`, or stop all members for the upgrade.",
                ])
            queue.poller.announce(.outvoted(losers, properties: differing, view: view), in: queue.group, after: .zero)
        }
    }
}
