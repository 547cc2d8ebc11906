import Distributed
import Lockstep

/// The durable actor of one party. Its messages are published changes, so each vote is on disk before any other party sees it.
@Replicated
distributed actor PartyLog {
    typealias Change = [Outgoing]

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
        let evidence: [Evidence]
    }

    /// The committee and the party. A log does not load with other keys.
    private let identity: [UInt8]
    private var agreement = Agreement()
    @Local private let seat: Seat

    init(_ seat: sending Seat, actorSystem: LockstepSystem) {
        self.actorSystem = actorSystem
        identity = seat.rules.domain + [UInt8(seat.place)]
        self.seat = seat
    }

    distributed func receive(_ messages: [Message], ticks: Bool) throws {
        try agreement.step(messages, ticks: ticks, seat)
        if !seat.outbox.isEmpty { publish(exchange(&seat.outbox, with: [])) }
    }

    /// Returns this party's status, and the messages that other parties lack.
    @Query
    distributed func round(for statuses: [Int: Status], after executed: UInt64) -> Round {
        let repairs = statuses.flatMap { party, status in
            agreement.repair(for: party, with: status, seat).map { Outgoing($0, to: party) }
        }
        return Round(
            outgoing: [Outgoing(agreement.status(after: executed, seat))] + repairs, executed: agreement.executed,
            needsTick: agreement.needsTicks(seat))
    }

    @Query
    distributed func summary() -> Summary {
        Summary(
            view: agreement.view, executed: agreement.executed,
            evidence: agreement.evidence.sorted { $0.key < $1.key }.map(\.value))
    }

    @Query
    distributed func encodedMachine() throws -> [UInt8] {
        try agreement.restore(seat.executor)
        return try seat.executor.machine.encoded()
    }
}
