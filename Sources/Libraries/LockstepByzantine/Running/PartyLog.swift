import Distributed
import Lockstep

/// The durable actor of one party. Its messages are published changes, so each vote is on disk before any other party sees it.
@Replicated
distributed actor PartyLog {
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
    @Local private let seat: Seat

    init(_ agreement: Agreement, _ seat: sending Seat, actorSystem: LockstepSystem) {
        self.actorSystem = actorSystem
        self.agreement = agreement
        committeeAndKey = seat.rules.domain + [UInt8(seat.place)]
        self.seat = seat
    }

    /// Returns the number of the last batch that has run.
    distributed func receive(_ messages: [Message], ticks: Bool) throws -> UInt64 {
        try agreement.step(messages, ticks: ticks, seat)
        if !seat.outbox.isEmpty { publish(exchange(&seat.outbox, with: [])) }
        return agreement.executed
    }

    /// Returns this party's status, and the messages that other parties lack.
    @Query
    distributed func round(for needs: [Need], after executed: UInt64) -> Round {
        let repairs = needs.flatMap { need in
            let messages = agreement.repair(for: need.party, with: need.status, seat)
            let takesAll = need.takesLarge || messages.bulk <= RepairPace.smallBytesMax
            return messages.filter { takesAll || !$0.isBulky }.map { Outgoing($0, to: need.party) }
        }
        return Round(
            outgoing: [Outgoing(agreement.status(after: executed, seat))] + repairs, executed: agreement.executed,
            needsTick: agreement.needsTicks(seat))
    }

    @Query
    distributed func summary() -> Summary {
        Summary(
            view: agreement.view, executed: agreement.executed,
            hasDiverged: agreement.divergence != nil, checkpointBytes: agreement.latest.state.count,
            evidence: agreement.evidence.sorted { $0.key < $1.key }.map(\.value))
    }

    @Query
    distributed func encodedMachine() throws -> [UInt8] {
        try agreement.restore(seat.executor)
        return try seat.executor.machine.encoded()
    }
}
