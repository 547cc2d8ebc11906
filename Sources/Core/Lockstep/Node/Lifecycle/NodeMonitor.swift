import CLockstep
import LockstepFabric
import LockstepProtocol
import Logging
import Synchronization

/// Reads a node for ``Node/report()``, the monitoring port and `lockstep doctor`. It does nothing until one of them asks.
package actor NodeMonitor {
    /// The time for which readers share a report, in nanoseconds. It bounds the work that any number of them cause.
    private static let freshness: Int64 = 200_000_000
    private static let second: Int64 = 1_000_000_000

    struct Reference { weak var value: NodeMonitor? }

    private struct Subject {
        var incarnation: Incarnation?
        var progress: JoinProgress?
        /// The error of the last attempt to rejoin.
        var joinFailure: String?
        /// The ports for clients that an outage has closed.
        var closedPorts: [NodeAddress] = []
        /// The connections at each port for the clients of another system, by the name of that system.
        var portClients: [String: Int] = [:]
        var isLeaving = false
        var port: (any MonitoringPort)?
        var services: [HostServer.Service] = []
    }

    private let configuration: NodeConfiguration
    private nonisolated let subject = Mutex(Subject())
    private let space = DiskSpace()
    private var reading: (task: Task<NodeReport, Never>, expiry: Int64)?
    /// Up to two reports, ten seconds or more apart. Counters are compared with the first.
    private var earlier: [NodeReport] = []
    private var delays = DelayHistory()
    /// The wall clock less the monotonic clock, which only a step changes.
    private var clockOffset = lockstep_realtime_ns() - now()
    private var clockStep = (seconds: 0.0, expiry: Int64.min)

    init(_ configuration: NodeConfiguration) { self.configuration = configuration }

    // MARK: - The node's life

    /// Opens the port, if the configuration has one.
    func start() async throws {
        guard let settings = configuration.monitoring, let server = settings.module.server as? any MonitoringServer
        else { return }
        let port = try await server.serve(self, settings)
        subject.withLock { $0.port = port }
    }

    nonisolated var address: NodeAddress? { subject.withLock { $0.port?.address } }

    nonisolated func note(_ progress: JoinProgress) {
        subject.withLock {
            $0.progress = progress
            $0.joinFailure = nil
        }
    }

    nonisolated func noteJoinFailure(_ error: any Error) {
        subject.withLock {
            $0.progress = nil
            $0.joinFailure = (error as? LockstepError)?.message ?? "\(error)"
        }
    }

    nonisolated func notePort(_ address: NodeAddress, isClosed: Bool) {
        subject.withLock { subject in
            subject.closedPorts.removeAll { $0 == address }
            if isClosed { subject.closedPorts.append(address) }
        }
    }

    nonisolated func noteClients(_ change: Int, of system: String) {
        subject.withLock { $0.portClients[system, default: 0] += change }
    }

    /// The reason why the members do not admit this node yet: its quarantine, its failed probation, or a member that it does not reach.
    nonisolated var keptOut: String? { subject.withLock { $0.progress?.keptOut } }

    nonisolated func follow(_ incarnation: Incarnation) {
        incarnation.monitor.withLock { $0.value = self }
        subject.withLock {
            $0.incarnation = incarnation
            $0.progress = nil
            $0.joinFailure = nil
        }
    }

    nonisolated func follow(_ services: [HostServer.Service]) { subject.withLock { $0.services = services } }

    nonisolated func noteLeaving() { subject.withLock { $0.isLeaving = true } }

    nonisolated func stop() {
        // The services retain the node.
        subject.withLock { $0.services = [] }
        subject.withLock { $0.port.take() }?.close()
    }

    /// The node's state in its cluster, and the reason why that admits no calls.
    package nonisolated var readiness: (state: NodeReport.State, obstacle: String?) {
        let subject = subject.withLock { $0 }
        guard let ended = subject.incarnation?.membership.ended else {
            if let keptOut = subject.progress?.keptOut { return (.joining, keptOut) }
            return (.joining, "The node is joining its cluster" + (subject.progress.map { ": \($0)" } ?? "."))
        }
        // The reply never fails: the reason is its value.
        guard ended.isAnswered, let ending = try? ended.outcome(as: LockstepError.self) else {
            return (.member, subject.isLeaving ? "The node is leaving its cluster." : nil)
        }
        guard ending.code == .excluded, configuration.rejoin == .automatically else { return (.out, ending.message) }
        if let failure = subject.joinFailure {
            return (.joining, "\(ending.message) The last attempt has failed: \(failure)")
        }
        if let keptOut = subject.progress?.keptOut { return (.joining, keptOut) }
        guard let seeds = subject.progress?.missingSeeds, !seeds.isEmpty else { return (.joining, ending.message) }
        // The other members may run, so the advice for lost nodes would be dangerous here.
        let advice =
            "It does not reach the seeds \(seeds.joined(separator: ", ")). Check those nodes, the network and the MTU."
        return (.joining, "\(ending.message) \(advice)")
    }

    // MARK: - Reports

    package func report() async -> NodeReport {
        if let reading, now() < reading.expiry { return await reading.task.value }
        let task = Task {
            var report = await read()
            diagnose(&report)
            reading?.expiry = now() + Self.freshness
            return report
        }
        reading = (task, .max)
        return await task.value
    }

    /// Returns the encoded answer to an inquiry; nil if the node cannot answer, which the asker reports as `noAnswer`.
    nonisolated func answer(_ inquiry: Inquiry) async -> [UInt8]? {
        switch inquiry {
        case .status, .hashes:
            guard let incarnation = subject.withLock({ $0.incarnation }) else { return nil }
            return try? WireWriter.bytes(of: await incarnation.status(hashingState: inquiry == .hashes))
        case .problems: return try? WireWriter.bytes(of: await report().problems)
        case .document: return try? WireWriter.bytes(of: StatusDocument(await report()).encoded())
        }
    }

    private func read() async -> NodeReport {
        var report = NodeReport(
            cluster: configuration.cluster, node: configuration.name, expected: configuration.expecting)
        (report.state, report.obstacle) = readiness
        report.isLeaving = subject.withLock { $0.isLeaving }
        report.seeds = configuration.seeds
        report.isKeptOut = keptOut != nil
        report.portClients = subject.withLock { $0.portClients }
        report.closedPort = subject.withLock { $0.closedPorts.first }
        if let incarnation = subject.withLock({ $0.incarnation }) {
            report.exclusions = incarnation.membership.feed.exclusions.withLock { $0 }
        }
        report.readProcess()
        let (services, connections) = subject.withLock { ($0.services, $0.port?.connections) }
        report.add(services.map(\.use))
        if let connections {
            report.add([ResourceUse(.monitoringConnections, connections.count, of: connections.limit)])
        }
        if let path = configuration.dataDirectory { report.add(await space.read(at: path)) }
        if report.state == .member { await subject.withLock { $0.incarnation }?.read(into: &report) }
        return report
    }

    private func diagnose(_ report: inout NodeReport) {
        let time = now()
        let offset = lockstep_realtime_ns() - time
        // A thread that was stopped between the two clocks would see a step.
        if now() - time < Self.second / 100, case let step = offset - exchange(&clockOffset, with: offset),
            abs(step) > Self.second / 10
        {
            clockStep = (Double(step) / 1e9, time + 600 * Self.second)
        }
        if time < clockStep.expiry { report.clockStepSeconds = clockStep.seconds }
        earlier.removeAll { time - $0.takenAt > 90 * Self.second || $0.groups.count != report.groups.count }
        report.oftenLate = delays.note(report.groups)
        report.problems = Diagnosis(report, since: earlier.first).problems
        if earlier.allSatisfy({ time - $0.takenAt >= 10 * Self.second }) { earlier = earlier.suffix(1) + [report] }
    }
}

extension Incarnation {
    fileprivate func read(into report: inout NodeReport) async {
        // Before the survey, which would miss a group that is hosted meanwhile.
        let hostingObstacle = hosting.obstacle(excusingNewGroups: survey.wasReady)
        await survey.read(registry, into: &report)
        let view = membership.view
        let region = membership.resources.region
        report.view = view.number
        report.members = view.members
        report.voters = view.voterNames
        report.voterAddresses = view.voters?.latest.addresses ?? []
        for id in view.members.map(\.incarnation) { report.links[id] = membership.inbox.link(to: id)?.0 }
        report.rdma = membership.rdmaCounts
        report.changes = await membership.changes
        report.silent = await membership.silentMembers
        report.hearsMajority = await membership.asking == nil
        report.tolerance = survey.catalogue?.tolerance(in: view, without: report.silent)
        report.wrongClocks = await membership.wrongClocks.values.sorted { $0.member < $1.member }
        report.quarantines = await membership.quarantines
        report.slowMembers = await membership.slowMembers
        let isStopped = report.pollers[0].isWedged || !report.hearsMajority
        let pauseMax = report.hearsMajority ? NodeReport.commonPauseMax : .seconds(1)
        if isStopped, registry.pollers.lease.age > pauseMax.nanoseconds {
            report.obstacle =
                "The members have not agreed on a view after view \(view.number): a majority may be unreachable."
        } else if report.groups.isEmpty, view.me.role.hosts {
            // A rolling restart must not go on between this node's joining and its hosting.
            report.obstacle = report.obstacle ?? "The node hosts no group yet."
        }
        report.mirror = mirrorService.withLock(\.self)?.status
        report.obstacle = report.obstacle ?? report.mirror?.refusal ?? hostingObstacle
        if report.obstacle == nil { report.obstacle = registry.pollers.log?.stall }
        if report.notReady == nil { survey.noteReady() }
        if case .tls(let credentials)? = membership.rendezvous.network?.endpoint.caller.security {
            report.certificateExpiry = credentials.validUntil
        }
        if let log = registry.pollers.log { report.read(log) }
        if let memoryWatch {
            report.add([ResourceUse(.memory, ResidentMemory.usedBytes ?? 0, of: memoryWatch.limitBytes)])
        }
        if let relay = logger.handler as? LogRelay { report.add([relay.use]) }
        report.add(await clientServer.withLock { $0 }?.resources() ?? [])
        report.add(await membership.rendezvous.mesh.resources() ?? [])
        report.add(membership.exchange.resources)
        let pool = registry.pollers.bulk?.pool
        report.add([
            registry.calls.use, membership.feed.use,
            ResourceUse(.members, view.members.count, of: ControlLimit.membersMax),
            ResourceUse(.groups, report.groups.count, of: CatalogueState.groupsMax),
            ResourceUse(.region, region.usedBytes, of: region.region.size),
            ResourceUse(.keptBuffers, pool?.usedBytes ?? 0, of: pool?.limit ?? 0),
        ])
    }
}

extension Node {
    /// The address of the monitoring port; nil without ``NodeConfiguration/monitoring``, and after the node has left.
    public var monitoringAddress: NodeAddress? { lifecycle.monitor.address }

    /// Returns a reading of this node: whether it is ready, its problems, its groups and the fill of its resources.
    ///
    /// The reading neither copies nor hashes the state of an actor, and it returns also when a poller is stuck. Callers within
    /// 200 milliseconds share one reading. `LockstepMonitoring` serves the same reading as metrics and as a live page.
    ///
    /// ```swift
    /// if let reason = await node.report().notReady { print("Send no requests to this node: \(reason)") }
    /// ```
    public func report() async -> NodeReport { await lifecycle.monitor.report() }

    /// Returns when this node has read its snapshots, and has caught up in some groups, or when the node leaves.
    ///
    /// Loading may take longer than a call may wait. Its time grows with the data, so only the task's cancellation limits it.
    ///
    /// - Parameter prefix: The beginning of the names of those groups.
    @_spi(Services)
    public func waitUntilLoaded(groupsWithPrefix prefix: String) async throws {
        let isLoading = { (group: NodeReport.Group) in
            group.state == .restoring || group.name.hasPrefix(prefix) && [.recovering, .busy].contains(group.state)
        }
        while !hasLeft, case let report = await report(), !report.isLeaving {
            // A node that is excluded while it loads reports no groups.
            guard report.state == .joining || report.groups.contains(where: isLoading) else { return }
            try await Task.sleep(for: .milliseconds(20))
        }
    }
}
