import Lockstep
import Logging
import NIOCore
import Synchronization

/// The tasks that move messages between a node's ``Gateway`` and its party's actor.
final class PartyWork: Sendable {
    /// The interval at which a party sends its status, and retries after an error.
    private static let tick = Duration.milliseconds(100)

    private let committee: Committee
    private let leaderTimeout: Duration
    private let node: Node
    private let log: PartyLog.Handle
    private let gateway: NIOLoopBound<Gateway>
    private let wakes: AsyncStream<Void>
    private let waker: AsyncStream<Void>.Continuation
    private let isTickDue = Atomic(false)

    init(
        of committee: Committee, leaderTimeout: Duration, node: Node, log: PartyLog.Handle,
        gateway: NIOLoopBound<Gateway>, wakes: AsyncStream<Void>,
        waker: AsyncStream<Void>.Continuation
    ) {
        self.committee = committee
        self.leaderTimeout = leaderTimeout
        self.node = node
        self.log = log
        self.gateway = gateway
        self.wakes = wakes
        self.waker = waker
    }

    /// Runs until the task is cancelled, or the node has left.
    func run() async {
        await withTaskGroup(of: Void.self) { tasks in
            tasks.addTask { for await _ in self.node.views {} }
            tasks.addTask { await self.logInbox() }
            tasks.addTask { await self.repeatAfterErrors(self.sendChanges) }
            tasks.addTask { await self.repeatAfterErrors(self.keepTime) }
            tasks.addTask { await self.repeatAfterErrors(self.report) }
            // Apart from the actor, which a checkpoint can keep busy for seconds.
            tasks.addTask {
                await self.repeatAfterErrors { if self.hasQuorum { try await self.onGateway { $0.tick() } } }
            }
            await tasks.next()
            tasks.cancelAll()
        }
    }

    /// True on the one node of the party that sends its votes, and counts its ticks.
    private var isSender: Bool { log.group.members.first?.name == node.configuration.name }

    /// A node that is cut off from its own cluster falls silent, so that callers go to another node of the party.
    private var hasQuorum: Bool { node.timeSinceLeaseExpired < .seconds(1) }

    private func onGateway<Value: Sendable>(_ body: @escaping @Sendable (Gateway) -> Value) async throws -> Value {
        try await gateway.eventLoop.submit { [gateway] in body(gateway.value) }.get()
    }

    /// Calls fail while the party's own cluster changes or recovers. The protocol repairs the messages that are lost by that.
    private func repeatAfterErrors(_ body: () async throws -> Void) async {
        repeat {
            // The next attempt makes up for a failed call.
            try? await body()
            // The sleep throws only if the task is cancelled, which ends the loop.
            try? await Task.sleep(for: Self.tick)
        } while !Task.isCancelled
    }

    /// Logs all messages that have arrived during the last update in one further update.
    private func logInbox() async {
        var lastProblem: String?
        for await _ in wakes {
            do {
                let messages = try await onGateway { $0.inbox.take() }
                let ticks = isTickDue.exchange(false, ordering: .relaxed)
                guard ticks || !messages.isEmpty else { continue }
                var executed: UInt64 = 0
                defer {
                    gateway.eventLoop.execute { [gateway, executed] in gateway.value.inbox.note(executed: executed) }
                }
                executed = try await log.receive(messages, ticks: ticks)
            } catch {
                guard !Task.isCancelled, exchange(&lastProblem, with: "\(error)") != "\(error)" else { continue }
                log.group.logger?.warning("a party has not taken its messages", metadata: ["reason": "\(error)"])
            }
        }
    }

    private func sendChanges() async throws {
        for try await case .change(let outgoing, _) in log.group.changes {
            gateway.eventLoop.execute { [gateway, isSender] in gateway.value.send(outgoing, reachesParties: isSender) }
        }
    }

    private func keepTime() async throws {
        var executed = UInt64(0)
        var waited = Duration.zero
        let timerTick = leaderTimeout / CommitteeParameters.defaultViewChangeTimeoutTicks
        while hasQuorum {
            let round = try await log.reading(.local).round(
                for: onGateway { [executed] in $0.takeNeeds(behind: executed) }, after: executed)
            try await onGateway { $0.send(round) }
            executed = round.executed
            waited += Self.tick
            // The timeout sets the pace of the ticks, and not their number, so that a replay does not depend on it.
            if waited >= timerTick {
                waited -= timerTick
                if round.needsTick, isSender {
                    isTickDue.store(true, ordering: .relaxed)
                    waker.yield()
                }
            }
            try await Task.sleep(for: Self.tick)
        }
    }

    /// Logs the changes that an operator must know.
    private func report() async throws {
        let logger = log.group.logger
        let names = committee.parties.map(\.name)
        var known = PartyLog.Summary(view: 0, executed: 0, hasDiverged: false, checkpointBytes: 0, evidence: [])
        var absent = [Int]()
        while true {
            try await Task.sleep(for: .seconds(1))
            let summary = try await log.reading(.local).summary()
            let unreachable = try await onGateway { $0.unreachable }
            if summary.view != known.view {
                logger?.notice(
                    "the committee has another leader",
                    metadata: ["leader": "\(committee.leader(of: summary.view))", "view": "\(summary.view)"])
            }
            if unreachable != absent {
                logger?.log(
                    level: unreachable.isEmpty ? .notice : .warning, "the reachable parties have changed",
                    metadata: [
                        "unreachable": "\(unreachable.map { names[$0] })", "tolerated": "\(committee.tolerance)",
                    ])
            }
            if summary.hasDiverged, !known.hasDiverged {
                logger?.error(
                    "this party's machine differs from that of an honest party; check its first state and its code")
            }
            if summary.checkpointBytes > max(known.checkpointBytes, Frame.stateBytesMax) {
                logger?.error(
                    "the machine is too large for another party to catch up from; remove entries",
                    metadata: ["bytes": "\(summary.checkpointBytes)", "limit": "\(Frame.stateBytesMax)"])
            }
            for evidence in summary.evidence where !known.evidence.contains(evidence) {
                logger?.error(
                    "a party has signed two statements that contradict each other",
                    metadata: ["party": "\(names[evidence.first.party])", "statements": "\(evidence.statements)"])
            }
            absent = unreachable
            known = summary
        }
    }
}
