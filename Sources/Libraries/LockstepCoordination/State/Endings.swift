import Lockstep
import LockstepCollections

/// The latest waits that have ended and must not be repeated, for a process that was away when they ended.
struct Endings: Codable, Sendable {
    enum Kind: Codable, Sendable, Equatable {
        /// A barrier has released the parties in this generation.
        case released(generation: UInt64)
        /// A double barrier has let the parties in.
        case entered
        /// An item is done, and the incarnation that waited for its result is gone.
        case done(ItemQueue.Outcome)
    }

    private struct Ending: Codable, Sendable {
        let tickets: [Ticket]
        let kind: Kind
        let time: Timestamp
    }

    /// The limit of the endings. A result has up to 32 KiB, so they take 32 MiB at worst.
    static let countMax = 1024

    private var latest = ReplicatedArray<Ending>()
    /// The time of the last ending that was dropped for lack of room.
    private var forgottenUntil = Timestamp(nanoseconds: .min)

    mutating func add(_ kind: Kind, for parties: [Party], at time: Timestamp) {
        latest.append(Ending(tickets: parties.map(\.ticket), kind: kind, time: time))
        if latest.count > Self.countMax { forgottenUntil = latest.removeFirst().time }
    }

    /// Returns the way in which a request has ended; nil if that is not recorded.
    func kind(of ticket: Ticket) -> Kind? { latest.first { $0.tickets.contains(ticket) }?.kind }

    /// Returns true if all endings from a time on are still recorded.
    func isComplete(since time: Timestamp) -> Bool { forgottenUntil < time }
}
