import LockstepFabric
import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// Decides when a node asks to be a member: after its quarantine, and once its disk and its links are about as fast as those of the
/// members. On a member it answers the questions of such nodes. `docs/internals/slow-members.md` has the rules.
package final class Probation: Sendable {
    /// The result of one look at a node's admission.
    package enum Standing: Equatable, Sendable {
        /// No member has answered, or the first trial is still running.
        case unknown
        /// The node has to wait, for the reason in this sentence.
        case keptOut(String)
        case admitted
    }

    /// The number of syncs in a trial, and of echoes on each link.
    private static let rounds: Int64 = 10
    /// An echo has two of these messages. They fill many packets, and show a link of less than about 50 Mbit/s.
    private static let payload = [UInt8](repeating: 0x5A, count: 60 << 10)
    /// The most nodes that wait for a member's trial.
    private static let askersMax = 64

    private struct State {
        var lastNumber: UInt64 = 0
        var questions: [UInt64: PendingReply] = [:]
        /// The learner's running trial, and the result of its last trial.
        var trial: PendingReply?
        var result = Standing.unknown
        /// The nodes that wait for this member's trial, with the numbers of their questions.
        var askers: [(node: UInt64, number: UInt64)] = []
    }

    private let pollers: Pollers
    private let mesh: any MeshPort
    private let state = Mutex(State())

    package init(pollers: Pollers, mesh: any MeshPort) {
        self.pollers = pollers
        self.mesh = mesh
    }

    /// The time after which a trial begins no further round, and the pause after a trial that has failed.
    private var trialTime: Duration { min(.nanoseconds(pollers.lags.limits.standstill), .seconds(1)) / 2 }

    /// The time between two questions for the terms, and so the longest delay of a pardon.
    private var pollInterval: Duration { trialTime / 5 }

    /// The time for which a question waits for its answer.
    private var answerTimeout: Duration { .nanoseconds(pollers.lags.limits.standstill) }

    // MARK: - On a learner

    /// Asks some members whether this node may join. Unless it may, the call takes a moment, so that it can be repeated at once.
    ///
    /// - Parameters:
    ///   - name: The name of this node.
    ///   - former: The last incarnation of this process, if it has been a member.
    ///   - members: The members that this node reaches.
    ///   - witnesses: The members that set no pace, because no update waits for them.
    package func standing(of name: String, after former: UInt64?, among members: [UInt64], witnesses: Set<UInt64> = [])
        async throws -> Standing
    {
        let question = ProbationMessage.Body.askTerms(name: name, former: former)
        var terms = AdmissionTerms.undecided
        if case .terms(let told)? = await ask(question, of: members, within: trialTime * 4) { terms = told }
        switch terms {
        case .undecided:
            try await sleep(for: pollInterval / 10)
            return .unknown
        case .atOnce:
            return .admitted
        case .quarantine(let reason, let seconds):
            try await sleep(for: pollInterval)
            let cause =
                reason == .slow
                ? "it delayed the other members or its disk was nearly full" : "it was silent twice within a minute"
            return .keptOut(
                "This node is in quarantine for \(seconds) more seconds, because \(cause). It returns at once if the quorum needs it."
            )
        case .removed:
            try await sleep(for: pollInterval)
            return .keptOut(
                "An operator has removed this node. End its process, or let it join with `lockstep admit \(name)`.")
        case .probation(let margin):
            let hosts = members.filter { !witnesses.contains($0) }
            // The trial begins as soon as the node reaches a member with replicas.
            guard !hosts.isEmpty else {
                try await sleep(for: pollInterval)
                return .unknown
            }
            await awaitTrial(of: name, among: hosts, margin: margin)
            return state.withLock(\.result)
        }
    }

    /// Starts a trial unless one runs, and waits for it briefly. A trial that hangs must not delay a pardon.
    private func awaitTrial(of name: String, among members: [UInt64], margin: Int64) async {
        let ended = PendingReply(onCancel: .ends)
        let isRunning = state.withLock { exchange(&$0.trial, with: ended) != nil }
        if !isRunning {
            Task {
                let result = await runTrial(of: name, among: members, margin: margin)
                state.withLock { $0.result = result }
                guard result != .admitted else { return state.withLock { $0.trial }?.succeed(()) ?? () }
                await sleepUnlessCancelled(for: trialTime * 4)
                state.withLock { $0.trial = nil }
            }
        }
        // After the timeout the caller gets the result of the trial before.
        try? await ended.value(as: Void.self, within: pollInterval, or: "") {}
    }

    private func runTrial(of name: String, among members: [UInt64], margin: Int64) async -> Standing {
        let alarm = Task {
            try await sleep(for: answerTimeout * 3)
            state.withLock { $0.result = .keptOut("This node is on probation, and a sync hangs. Check its disk.") }
        }
        let own: NodeSpeed
        do {
            defer { alarm.cancel() }
            own = try await measure(to: members)
        } catch {
            // The node would fail at its first write, and each of its starts would stop the groups for some view changes.
            return .keptOut("This node is on probation, and a write to its disk has failed: \(error)")
        }
        if let refusal = await checkSpace(of: name, among: members) { return refusal }
        let slowest = max(own.sync ?? 0, own.echo ?? 0)
        guard slowest > margin else { return .admitted }
        let theirs = await forEach(members) { member -> NodeSpeed? in
            let answer = await self.ask(.askSpeed, of: [member], within: self.answerTimeout * 4)
            if case .speed(let speed)? = answer { return speed } else { return nil }
        }
        guard !theirs.isEmpty else {
            return .keptOut(
                "This node is on probation, and its large messages get no answer. Check its network and the MTU.")
        }
        func failure(_ what: String, _ time: (NodeSpeed) -> Int64?, check part: String) -> Standing? {
            // The slowest member sets the pace of the cluster. The quarter allows for the noise of long times.
            guard let here = time(own), let there = theirs.compactMap(time).max(), here > there + there / 4 + margin
            else {
                return nil
            }
            return .keptOut(
                """
                This node is on probation: \(what) takes \(here / 1_000_000) ms here, and \(there / 1_000_000) ms on the members. \
                Check its \(part), or raise `lagLimit` on all nodes.
                """)
        }
        return failure("a sync", \.sync, check: "disk")
            ?? failure("an echo", \.echo, check: "network and its processor limit") ?? .admitted
    }

    // MARK: - Trials

    /// Returns nil if this node has room for the state of the members.
    private func checkSpace(of name: String, among members: [UInt64]) async -> Standing? {
        guard let log = pollers.log, log.store.disk.isExposed, case let ends = log.endsOfLargestGroups, !ends.isEmpty
        else { return nil }
        // A disk that does not answer has just passed its syncs, and its log will report a failure.
        guard let budget = try? await NodeLog.read(within: answerTimeout, { log.measureDisk(countingGarbage: true) })
        else { return nil }
        // Any member may become the source of the transfer. The trial of the echoes judges a member that does not answer.
        let needs = await forEach(members) { member -> SpaceNeed? in
            let answer = await self.ask(.askSpace(name: name, ends: ends), of: [member], within: self.answerTimeout)
            if case .space(let need?)? = answer { return need } else { return nil }
        }
        guard let lack = needs.map(budget.lack).max(), lack > 0 else { return nil }
        let withoutWindow = budget.freeing(log.store.manifest.groups.values.map(\.recoveryWindowBytes).reduce(0, +))
        if needs.allSatisfy({ withoutWindow.lack(for: $0) <= 0 }) {
            log.logger.warning(
                "this node gives up its recovery window, because it has no room to return")
            // A write that fails ends the node. The next trial finds the free space.
            try? await log.write { store in
                try store.apply(store.manifest.groups.keys.map { ($0, { @Sendable in $0.dropRecoveryWindow() }) })
            }
        }
        for member in members { send(.lacksSpace, as: 0, to: member) }
        return .keptOut(
            "This node is on probation: its disk lacks \(lack >> 20 + 1) MiB for the state of the members. Make room on that disk, or delete data."
        )
    }

    /// Times the syncs and the echoes. Throws the error of a disk that fails, as when it is full.
    private func measure(to members: [UInt64]) async throws -> NodeSpeed {
        let sync = try await timeSyncs()
        let echoes = await forEach(members) { await self.timeEchoes(of: $0) }
        return NodeSpeed(sync: sync, echo: echoes.max())
    }

    private func timeSyncs() async throws -> Int64? {
        guard let disk = pollers.log?.store.disk else { return nil }
        let limit = trialTime.nanoseconds
        let reply = PendingReply(onCancel: .ends)
        BlockingThread.run(named: "lockstep-disk") {
            do {
                let mean = try disk.withTrialWrite { write in
                    let start = now()
                    var count: Int64 = 0
                    repeat {
                        try write()
                        count += 1
                    } while count < Self.rounds && now() - start < limit
                    return (now() - start) / count
                }
                reply.succeed(mean)
            } catch {
                reply.fail(error)
            }
        }
        // No caller waits for a trial without a deadline of its own. A timeout here would leave one blocked thread for each trial.
        return try await reply.value(as: Int64.self)
    }

    private func timeEchoes(of member: UInt64) async -> Int64 {
        let start = now()
        var count: Int64 = 0
        repeat {
            // No question has the number 0, so only the second echo is awaited.
            send(.ping(Self.payload), as: 0, to: member)
            guard await ask(.ping(Self.payload), of: [member], within: answerTimeout) != nil else {
                return answerTimeout.nanoseconds
            }
            count += 1
        } while count < Self.rounds && now() - start < trialTime.nanoseconds
        return (now() - start) / count
    }

    private func forEach<Value: Sendable>(_ members: [UInt64], _ body: @escaping @Sendable (UInt64) async -> Value?)
        async -> [Value]
    {
        let tasks = members.map { member in Task { await body(member) } }
        var values: [Value] = []
        for task in tasks {
            if let value = await task.value { values.append(value) }
        }
        return values
    }

    // MARK: - Messages

    /// Returns the first answer of any of some nodes; nil if none answers in time.
    private func ask(_ body: ProbationMessage.Body, of nodes: [UInt64], within timeout: Duration) async
        -> ProbationMessage.Body?
    {
        guard !nodes.isEmpty else { return nil }
        let reply = PendingReply(onCancel: .ends)
        let number = state.withLock { state in
            state.lastNumber += 1
            state.questions[state.lastNumber] = reply
            return state.lastNumber
        }
        defer { state.withLock { $0.questions[number] = nil } }
        // A timeout and a cancellation both mean that there is no answer.
        return try? await reply.value(as: ProbationMessage.Body.self, within: timeout, or: "") {
            for node in nodes { send(body, as: number, to: node) }
        }
    }

    private func send(_ body: ProbationMessage.Body, as number: UInt64, to node: UInt64) {
        let bytes = WireWriter.bytes(ofPlain: ProbationMessage(number: number, body: body))
        mesh.send(ProbationMessage.kind, bytes, with: nil, to: node)
    }

    /// Handles a ``ProbationMessage``.
    package func take(_ bytes: [UInt8], from node: UInt64) {
        // A message that no correct node sends is ignored.
        guard let message: ProbationMessage = try? WireReader.value(in: bytes) else { return }
        switch message.body {
        case .ping:
            send(.echo(Self.payload), as: message.number, to: node)
        case .askTerms(let name, let former):
            pollers.first.run { [self] loop in
                send(.terms(terms(for: name, after: former, loop)), as: message.number, to: node)
            }
        case .askSpeed:
            pollers.first.run { [self] loop in tellSpeed(to: node, as: message.number, in: loop.view) }
        case .askSpace(let name, let ends):
            let wasDemoted = pollers.quarantines.contains { $0.node == name }
            send(
                .space(pollers.log?.spaceNeed(toCatchUpFrom: ends, wasDemoted: wasDemoted)), as: message.number,
                to: node)
        case .lacksSpace:
            pollers.log?.diskWatch.noteWaitingNode()
        case .terms, .speed, .space, .echo:
            state.withLock { $0.questions[message.number] }?.succeed(message.body)
        }
    }

    // MARK: - On a member

    private func terms(for name: String, after former: UInt64?, _ loop: PollerLoop) -> AdmissionTerms {
        let catalogue = loop.catalogue.state
        let limits = pollers.lags.limits
        let knowsExclusion = !loop.view.members.contains { $0.incarnation == former }
        guard loop.catalogue.isWhole, !loop.hasEnded, knowsExclusion else { return .undecided }
        if catalogue.denialLedger.denials.denies(.node(name)) { return .removed }
        if loop.rules.contains(.pardon), catalogue.needsMembers(in: loop.view, expected: limits.expectedNodes) {
            return .atOnce
        }
        let quarantine = pollers.quarantines.first { $0.node == name }
        // A node that is fast again lets the cluster demote the member that is slow now. It still serves the shortest
        // quarantine, because a flapping link passes the probation, and each return stops the groups.
        let hasSlowMember = !pollers.lags.complaints(in: loop.view.number, at: now()).slow.isEmpty
        let served = catalogue.quarantines.timeServed(by: name, at: pollers.clock.nanoseconds)
        let isReleased = hasSlowMember && served >= limits.quarantine
        if loop.rules.contains(.quarantine), let quarantine, quarantine.remaining > .zero, !isReleased {
            return .quarantine(quarantine.reason, remainingSeconds: Int(quarantine.remaining.components.seconds) + 1)
        }
        // A process that was only cut off for a moment has proved itself as a member.
        let isUnproved = quarantine != nil || former == nil && catalogue.hasDurableGroups
        guard isUnproved, loop.rules.contains(.probation) else { return .atOnce }
        return .probation(margin: catalogue.hasDurableGroups ? limits.lag : limits.standstill / 2)
    }

    /// Answers with the result of a trial. Nodes that ask at the same time share one trial.
    private func tellSpeed(to node: UInt64, as number: UInt64, in view: ClusterView) {
        let isFirst = state.withLock { state in
            if state.askers.count < Self.askersMax { state.askers.append((node, number)) }
            return state.askers.count == 1
        }
        guard isFirst else { return }
        Task {
            let others = view.members.filter { $0 != view.me && $0.role.hosts }.map(\.incarnation)
            // A member whose disk fails sets no pace. Its log reports the failure.
            let speed = (try? await measure(to: others)) ?? NodeSpeed(sync: nil, echo: nil)
            for asker in state.withLock({ exchange(&$0.askers, with: []) }) {
                send(.speed(speed), as: asker.number, to: asker.node)
            }
        }
    }
}
