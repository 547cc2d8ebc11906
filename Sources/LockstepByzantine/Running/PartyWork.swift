import Lockstep
import Logging
import NIOCore
import Synchronization

/// The tasks that move messages between a node's ``Gateway`` and its party's actor.
final class PartyWork: Sendable {
    private static let tick = Duration.milliseconds(100)

    private let node: Node
    private let log: PartyLog.Handle
    private let gateway: NIOLoopBound<Gateway>
    private let wakes: AsyncStream<Void>
    private let waker: AsyncStream<Void>.Continuation
    private let isTickDue = Atomic(false)

    init(
        node: Node, log: PartyLog.Handle, gateway: NIOLoopBound<Gateway>, wakes: AsyncStream<Void>,
        waker: AsyncStream<Void>.Continuation
    ) {
        (self.node, self.log, self.gateway, self.wakes, self.waker) = (node, log, gateway, wakes, waker)
    }

    /// Runs until the task is cancelled, or the node has left.
    func run() async {
        await withTaskGroup(of: Void.self) { tasks in
            tasks.addTask { for await _ in self.node.views {} }
            tasks.addTask { await self.logInbox() }
            tasks.addTask { await self.repeatAfterErrors(self.sendChanges) }
            tasks.addTask { await self.repeatAfterErrors(self.keepTime) }
            await tasks.next()
            tasks.cancelAll()
        }
    }

    /// True on the one node of the party that sends its votes, and counts its ticks.
    private var speaks: Bool { log.group.members.first?.name == node.configuration.name }

    private func onGateway<Value: Sendable>(_ body: @escaping @Sendable (Gateway) -> Value) async throws -> Value {
        try await gateway.eventLoop.submit { [gateway] in body(gateway.value) }.get()
    }

    /// Calls fail while the party's own cluster changes or recovers. The protocol repairs the messages that are lost by that.
    private func repeatAfterErrors(_ body: () async throws -> Void) async {
        repeat { try? await body() } while (try? await Task.sleep(for: Self.tick)) != nil
    }

    /// Logs all messages that have arrived during the last update in one further update.
    private func logInbox() async {
        var lastProblem: String?
        for await _ in wakes {
            do {
                let (messages, ticks) = (
                    try await onGateway { $0.takeInbox() }, isTickDue.exchange(false, ordering: .relaxed)
                )
                if ticks || !messages.isEmpty { try await log.receive(messages, ticks: ticks) }
            } catch {
                guard !Task.isCancelled, exchange(&lastProblem, with: "\(error)") != "\(error)" else { continue }
                log.group.logger?.warning("a party has not taken its messages", metadata: ["reason": "\(error)"])
            }
        }
    }

    private func sendChanges() async throws {
        for try await case .change(let outgoing, _) in log.group.changes {
            for entry in outgoing {
                guard case .evidence(let evidence) = entry.message else { continue }
                log.group.logger?.error(
                    "a party has signed two statements that contradict each other",
                    metadata: ["party": "\(evidence.first.party)", "statements": "\(evidence.statements)"])
            }
            gateway.eventLoop.execute { [gateway, speaks] in gateway.value.send(outgoing, reachesParties: speaks) }
        }
    }

    private func keepTime() async throws {
        var executed: UInt64 = 0
        while true {
            let round = try await log.reading(.local).round(for: onGateway { $0.tick() }, after: executed)
            try await onGateway { $0.send(round.outgoing, reachesParties: true) }
            executed = round.executed
            if round.needsTick, speaks {
                isTickDue.store(true, ordering: .relaxed)
                waker.yield()
            }
            try await Task.sleep(for: Self.tick)
        }
    }
}
