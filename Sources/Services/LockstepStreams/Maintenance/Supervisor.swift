import Lockstep

/// Removes silent members, aborts abandoned transactions, and removes what was not used for a week.
///
/// A supervisor counts only the time in which it has seen the coordinator work. So an outage ends no member and no transaction.
struct Supervisor {
    /// The time between two steps above which clients may not have got through either.
    private static let stepTimeMax = Duration.seconds(3)

    private let coordinator: StreamCoordinator.Handle
    private var lastStep = ContinuousClock.now
    private var replicas: [UInt64] = []
    /// The time since which no step was missed.
    private var start = ContinuousClock.now
    private var silentSince: [String: ContinuousClock.Instant] = [:]
    private var openSince: [Int: ContinuousClock.Instant] = [:]
    private var lastSweep = 0

    init(of coordinator: StreamCoordinator.Handle) { self.coordinator = coordinator }

    mutating func step() async throws {
        let time = coordinator.group.presentTime.milliseconds
        let overview = try await coordinator.overview(at: time)
        let members = coordinator.group.members
        var heard = Set<String>()
        for answer in await concurrently(
            overview.members.isEmpty ? [] : members,
            { [coordinator] in try await coordinator.on($0).takeHeardMembers() })
        {
            heard.formUnion(try answer.get())
        }

        let now = ContinuousClock.now
        let followsOutage = exchange(&lastStep, with: now) + Self.stepTimeMax < now
        // A replica that is gone may have had the last heartbeats.
        let hasLostReplica = !Set(exchange(&replicas, with: members.map(\.incarnation))).isSubset(of: replicas)
        if followsOutage { openSince = [:] }
        if followsOutage || hasLostReplica {
            silentSince = [:]
            start = now
        }
        silentSince = Dictionary(
            overview.members.map { ($0.id, heard.contains($0.id) ? now : silentSince[$0.id] ?? now) }
        ) { $1 }
        openSince = Dictionary(overview.transactions.map { ($0.number, openSince[$0.number] ?? now) }) { $1 }

        var silent: [String: [String]] = [:]
        for member in overview.members {
            if silentSince[member.id, default: now] + .milliseconds(member.sessionTimeout) <= now {
                silent[member.group, default: []].append(member.id)
            } else if let timeout = member.rebalanceTimeout,
                start + .milliseconds(min(timeout, member.sessionTimeout)) <= now
            {
                // The group itself knows the members that delay it.
                silent[member.group] = silent[member.group] ?? []
            }
        }
        let abandoned = overview.transactions.filter {
            openSince[$0.number, default: now] + .milliseconds($0.timeout) <= now
        }
        // The next step repeats the calls that fail.
        await concurrently(Array(silent)) { [coordinator] in
            try await coordinator.expire($0.value, in: $0.key)
        }
        await concurrently(abandoned) { [coordinator] in try await coordinator.abort($0.number) }

        guard time >= lastSweep + LogLimits.usePrecision else { return }
        // The first sweep waits too, so that consumers can come back after a long stop of the cluster.
        guard exchange(&lastSweep, with: time) > 0 else { return }
        await concurrently(try await coordinator.idleNames(at: time)) { [coordinator] in
            try await coordinator.removeIfIdle($0)
        }
    }
}
