import LockstepCoreTesting
import LockstepModels

/// A hold that a user has, or has asked for.
final class CoordinationHold: @unchecked Sendable {
    let key: String
    /// The resource's capacity, and this hold's share of it.
    let capacity: Int
    let weight: Int
    let party: CoordinationParty
    let asked: Int64
    /// The time at which the user acquired the hold; nil before that.
    fileprivate(set) var acquired: Int64?
    /// The fencing token; nil if the primitive has none.
    fileprivate(set) var token: UInt64?
    /// The time at which the user began to release the hold, or lost it.
    var endedAt: Int64?
    fileprivate var isLost = false
    /// The time by which the hold was certainly released.
    fileprivate var releasedAt: Int64?

    init(_ key: String, capacity: Int, weight: Int, of party: CoordinationParty, asked: Int64) {
        self.key = key
        self.capacity = capacity
        self.weight = weight
        self.party = party
        self.asked = asked
    }

    /// True if the user may rely on the hold now.
    fileprivate var lasts: Bool { endedAt == nil && party.keeps }
}

/// The record of users' holds. Concurrent holds must not exceed the capacity, and tokens must grow.
final class HoldChecker {
    private var holds: [String: [CoordinationHold]] = [:]
    private(set) var count = 0
    private(set) var lossCount = 0

    /// Notes that a user has acquired a hold.
    func begin(_ hold: CoordinationHold, token: UInt64?, at now: Int64) throws(Violation) {
        // A hold may be lost before its user learns of the grant.
        guard hold.party.keeps else { return }
        hold.acquired = now
        hold.token = token
        let before = holds[hold.key, default: []]
        holds[hold.key, default: []].append(hold)
        count += 1
        let present = before.filter(\.lasts)
        guard present.reduce(hold.weight, { $0 + $1.weight }) <= hold.capacity else {
            let names = present.map { "\($0.party.name) since \($0.acquired ?? 0) ns" }.joined(separator: ", ")
            throw Violation(.holders, "\(hold.party.name) gets \(hold.key) at \(now) ns, which is held by \(names).")
        }
        try checkToken(of: hold, after: before)
    }

    private func checkToken(of hold: CoordinationHold, after before: [CoordinationHold]) throws(Violation) {
        guard let token = hold.token else { return }
        for other in before {
            guard let earlier = other.token, earlier >= token else { continue }
            // Concurrent holders of a shared resource may see their tokens out of order.
            guard hold.capacity == 1 || (other.releasedAt ?? .max) < hold.asked else { continue }
            let isOffice = earlier == token && hold.key.hasPrefix("election/")
            throw Violation(
                isOffice ? .leaders : .tokens,
                "\(hold.party.name) gets \(hold.key) with the token \(token), and \(other.party.name) had \(earlier).")
        }
    }

    /// The parties whose users rely on a hold now.
    var holders: [CoordinationParty] {
        holds.sorted { $0.key < $1.key }.flatMap(\.value).filter(\.lasts).map(\.party)
    }

    /// Notes that all holds of a process may have passed to others.
    func noteLoss(of party: CoordinationParty, at now: Int64) {
        for hold in holds.values.joined() where hold.party === party && hold.endedAt == nil { noteLost(hold, at: now) }
    }

    /// Notes that the user had to give up a hold, or does not know whether it was released.
    func noteLost(_ hold: CoordinationHold, at now: Int64) {
        guard hold.acquired != nil, !hold.isLost else { return }
        hold.endedAt = hold.endedAt ?? now
        hold.isLost = true
        lossCount += 1
    }

    /// Notes that the release of a hold has completed.
    func noteReleased(_ hold: CoordinationHold, at now: Int64) { hold.releasedAt = hold.isLost ? nil : now }

    func dissolve() { holds = [:] }

    /// Checks the operations on each lock and election against the model of a lock.
    ///
    /// A hold counts from when its user learns of it. Until then no other user may have one either, so the search need
    /// not try every order of the many concurrent waiters.
    func finish() throws {
        for (_, holds) in holds.sorted(by: { $0.key < $1.key }) where holds[0].capacity == 1 {
            var operations: [HistoryOperation<LockModel.Input, UInt64>] = []
            for (number, hold) in holds.enumerated() {
                guard let token = hold.token, let acquired = hold.acquired.map(Self.time) else { continue }
                operations.append(HistoryOperation(.acquire(number), token, at: acquired...acquired))
                guard let end = hold.endedAt else { continue }
                let released = hold.releasedAt
                let range = Self.time(end)...Self.time(max(released ?? end, end))
                operations.append(HistoryOperation(.release(number), released == nil ? nil : 0, at: range))
            }
            try checkLinearizability(of: operations, against: LockModel())
        }
    }

    private static func time(_ time: Int64) -> UInt64 { UInt64(max(0, time)) }
}
