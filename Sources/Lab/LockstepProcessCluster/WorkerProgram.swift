import CLockstep
import Glibc
import Lockstep
import LockstepConsole
import LockstepCoreTesting
import Logging

/// One member of a process cluster, in a process that ``ProcessCluster`` has started. SIGUSR1 asks it for its final report, SIGUSR2 to cut
/// connections, and SIGTERM to leave.
package struct WorkerProgram {
    /// The first argument of such a process.
    package static let command = "worker"
    /// The group of the ledger.
    package static let group: GroupID = "ledger"
    /// The poller of the ledger. The first, if there are several, has the catalogue.
    package static let poller = 1
    /// The exit status of an excluded member.
    package static let excluded = ProcessStatus.code(EX_TEMPFAIL)
    /// Bytes that one update adds to the state.
    private static let fillStep = 1 << 24

    private let configuration: NodeConfiguration
    private let callers: Int
    private let state: Int
    private let isStrict: Bool
    private let sharesMore: Bool
    private let mixesCalls: Bool
    private let usesCanary: Bool

    /// - Parameter words: The arguments after ``command``.
    package init(_ words: some Collection<String>) throws {
        let arguments = MemberArguments(words)
        var configuration = try arguments.configurationOfChild()
        configuration.joinTimeout = .seconds(20)
        configuration.regionBytes = 1 << 30
        configuration.pollers = .count(try arguments.number("pollers"))
        if let address = NodeAddress(try arguments.text("listen")) {
            configuration.fabric = .tcp(.plaintext)
            configuration.listen = address
            configuration.seeds = try arguments.addresses("seeds")
            // An excluded voter still counts, so its exit could cost the others their majority for good.
            configuration.rejoin = .automatically
        }
        if case let directory = try arguments.text("data"), !directory.isEmpty {
            configuration.dataDirectory = directory
            // Longer than the parent waits: a member that gave up would be started again, which would hide a hang.
            configuration.joinTimeout = .seconds(120)
            configuration.callTimeout = .seconds(120)
        }
        isStrict = try arguments.text("strict") == "1"
        // On a busy host, a false suspicion would fail calls.
        if isStrict {
            configuration.failureTimeout = .seconds(1)
            configuration.diskTimeout = .seconds(60)
        }
        // A soak stops the same member many times a minute, and waits for its return each time.
        configuration.quarantineTime = .zero
        self.configuration = configuration
        callers = try arguments.number("callers")
        state = try arguments.number("state")
        sharesMore = try arguments.text("shares") == "1"
        mixesCalls = try arguments.text("mixed") == "1"
        usesCanary = try arguments.text("canary") == "1"
    }

    /// Works until the member leaves.
    ///
    /// - Parameter makeMore: Creates the activity that members run beside updates, if any.
    package func run(
        sharing makeMore: @escaping @Sendable (Node) async throws -> (any MemberActivity)? = { _ in nil }
    ) async throws {
        // From here on these signals no longer end the process.
        let signals = ProgramSignals.sequence(SIGUSR1, SIGUSR2, SIGTERM)
        var logger = Logger(label: configuration.name) { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .info
        let log = logger
        try await endWell {
            let node = try await Node.join(configuration, logger: log)
            try await work(node, signals, makeMore)
        }
    }

    private func work(
        _ node: Node, _ signals: AsyncStream<Int32>,
        _ makeMore: @Sendable (Node) async throws -> (any MemberActivity)?
    ) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { await tellViews(node) }
            group.addTask { try await node.run() }
            let perform = { @Sendable (effect: UpdateLedger.Effect, id: EffectID) in
                let update = CallerUpdate(caller: effect.caller, sequence: effect.sequence)
                Terminal.writeLine(WorkerMessage.effect(update, version: id.version).line)
            }
            let ledger = try await node.host(Self.group, options: groupOptions, performing: perform) {
                [usesCanary] in UpdateLedger(refusingGaps: usesCanary, actorSystem: $0)
            }
            try await fill(ledger, node.membership.view)
            let load = try CallerLoad(ledger, callers: callers, isMixed: mixesCalls, isStrict: isStrict)
            // On the poller's thread, so that the load needs no other.
            let calls = Task(executorPreference: node.executor(for: Self.group)) {
                try await load.run(attaching: mixesCalls && configuration.dataDirectory != nil)
            }
            let shares = sharesMore ? try await makeMore(node) : nil
            let uses = Task { try await shares?.run() }
            let news = Task { try await shares?.listen() }
            Terminal.writeLine(WorkerMessage.begins(descriptor: UInt64(load.sheet.descriptor)).line)
            group.addTask {
                for await signal in signals {
                    if signal == SIGTERM {
                        load.noteLeaving()
                        return await node.leave(within: configuration.leaveTimeout)
                    }
                    if signal == SIGUSR2 {
                        OpenSockets.cutSome()
                        continue
                    }
                    load.stop()
                    shares?.stop()
                    try await calls.value
                    try await uses.value
                    try await finish(ledger, node)
                    try await shares?.conclude()
                    try await news.value
                    try await tellEnd(ledger)
                }
            }
            group.addTask { try await calls.value }
            group.addTask { try await uses.value }
            group.addTask { try await news.value }
            // The first error ends everything.
            while try await group.next() != nil {}
        }
    }

    private var groupOptions: GroupOptions {
        var options = GroupOptions(durability: configuration.dataDirectory == nil ? .inMemory : .everyMember)
        // Several snapshots a second, so that kills hit them too.
        options.snapshots.logBytes = 1 << 20
        // Replicas are compared at the end. Hashing gigabytes in between would cause a pause of its own.
        if state > 0 { options.auditInterval = 0 }
        options.poller = Self.poller
        options.usesCanary = usesCanary
        return options
    }

    /// Grows the state to its configured size, on the first member of the first view only.
    private func fill(_ ledger: UpdateLedger.Handle, _ view: ClusterView) async throws {
        guard view.number == 1, view.rank == 0 else { return }
        for start in stride(from: 0, to: state, by: Self.fillStep) {
            try await ledger.fill(min(Self.fillStep, state - start), of: state)
        }
    }

    private func tellViews(_ node: Node) async {
        for await view in node.views {
            let message = ReportedView(
                number: view.number, rank: UInt64(view.rank), members: UInt64(view.members.count),
                incarnation: view.me.incarnation
            )
            Terminal.writeLine(WorkerMessage.view(message).line)
        }
    }

    /// Waits until all members have stopped calling.
    private func finish(_ ledger: UpdateLedger.Handle, _ node: Node) async throws {
        try await ledger.finish(configuration.name)
        var finished: [String] = []
        while !node.membership.view.members.allSatisfy({ finished.contains($0.name) }) {
            try await Task.sleep(for: .milliseconds(5))
            finished = try await ledger.finished()
        }
    }

    /// Reports the state of this member's replica.
    private func tellEnd(_ ledger: UpdateLedger.Handle) async throws {
        let account = try await ledger.account()
        for (caller, entry) in account.callers {
            Terminal.writeLine(WorkerMessage.caller(caller, sequence: entry.sequence).line)
            for (sequence, result) in entry.lastResults {
                let update = CallerUpdate(caller: caller, sequence: sequence)
                Terminal.writeLine(WorkerMessage.result(update, result).line)
            }
        }
        let hash = try await ledger.group.stateHash()
        let end = FinalState(hash: hash, repeated: account.repeated, skipped: account.skipped)
        Terminal.writeLine(WorkerMessage.end(end).line)
    }
}

/// Work that members of a process cluster do beside their updates, and report as it happens.
package protocol MemberActivity: Sendable {
    /// Calls until ``stop()``, or until this member is out.
    func run() async throws

    /// Records the changes published to all members, until ``conclude()``.
    func listen() async throws

    /// Stops the activity once its current calls finish.
    func stop()

    /// Ends the listeners, when all members have stopped.
    func conclude() async throws
}
