import Distributed
@_spi(Services) import Lockstep

/// The durable actor of one party. Its messages are published changes, so each vote is on disk before any other party sees it.
@Replicated
distributed actor PartyLog: ChecksBeforeChanging {
    typealias Change = [Outgoing]

    /// Another party that may lack messages.
    @Wire
    struct Need: Codable, Sendable {
        let party: Int
        let status: Status
        let takesLarge: Bool
    }

    /// The work of one tick that changes no state.
    @Wire
    struct Round: Codable, Sendable {
        let outgoing: [Outgoing]
        let executed: UInt64
        let needsTick: Bool
    }

    @Wire
    struct Summary: Codable, Sendable {
        let view: UInt64
        let executed: UInt64
        let hasDiverged: Bool
        let checkpointBytes: Int
        let evidence: [Evidence]
    }

    /// The committee and the party. A log does not load with other keys.
    private let committeeAndKey: [UInt8]
    private var agreement: Agreement
    @Local private let context: PartyContext

    init(_ agreement: Agreement, _ context: sending PartyContext, actorSystem: LockstepSystem) {
        self.actorSystem = actorSystem
        self.agreement = agreement
        committeeAndKey = context.parameters.domain + [UInt8(context.index)]
        self.context = context
    }

    /// Returns the number of the last batch that has run.
    distributed func receive(_ messages: [Message], ticks: Bool) throws -> UInt64 {
        try agreement.step(messages, ticks: ticks, context)
        if !context.outbox.isEmpty { publish(exchange(&context.outbox, with: [])) }
        return agreement.lastExecuted
    }

    /// Returns this party's status, and the messages that other parties lack.
    @Query
    distributed func round(for needs: [Need], after executed: UInt64) -> Round {
        let retransmissions = needs.flatMap { need in
            let messages = agreement.retransmissions(to: need.party, with: need.status, context)
            let takesAll = need.takesLarge || messages.bulk <= RetransmissionPacer.smallBytesMax
            return messages.filter { takesAll || !$0.isBulky }.map { Outgoing($0, to: need.party) }
        }
        return Round(
            outgoing: [Outgoing(agreement.status(after: executed, context))] + retransmissions,
            executed: agreement.lastExecuted,
            needsTick: agreement.needsTicks(context))
    }

    @Query
    distributed func summary() -> Summary {
        Summary(
            view: agreement.view, executed: agreement.lastExecuted,
            hasDiverged: agreement.divergedAt != nil, checkpointBytes: agreement.latestCheckpoint.state.count,
            evidence: agreement.evidence.sorted { $0.key < $1.key }.map(\.value))
    }

    @Query
    distributed func encodedMachine() throws -> [UInt8] {
        try agreement.restore(context.executor)
        return try context.executor.machine.encoded()
    }
}
