import DequeModule
import Lockstep

/// A resource with limited capacity and a first-in, first-out queue: a lock, a semaphore, an election.
///
/// No claim overtakes another: a light claim waits behind an earlier heavy one.
struct Gate: Codable, Sendable, Equatable {
    /// A party's request for capacity, admitted or waiting.
    struct Claim: Codable, Sendable, Equatable {
        let party: Party
        /// The share of the capacity that the claim takes.
        let weight: Int
        /// The name under which other processes see the claim, if it needs one.
        let label: String?
    }

    /// An admitted claim.
    struct Hold: Codable, Sendable, Equatable {
        let claim: Claim
        /// Grows from one holder to the next.
        let token: UInt64
    }

    let capacity: Int
    private(set) var holds: [Hold] = []
    private var waiting: Deque<Claim> = []
    private var used = 0

    init(capacity: Int) { self.capacity = capacity }

    var waitingCount: Int { waiting.count }

    /// True if no claim is admitted or waiting.
    var isIdle: Bool { holds.isEmpty && waiting.isEmpty }

    /// Describes the gate for the monitoring port.
    func status(as key: String, among members: [ClusterView.Member]) -> NodeStatus.Lock {
        func name(_ claim: Claim) -> String {
            switch claim.party.owner {
            case .member(let incarnation): members.first { $0.incarnation == incarnation }?.name ?? "a former member"
            case .client(let session): "client \(session)"
            }
        }
        return NodeStatus.Lock(
            name: key, capacity: capacity, holders: holds.prefix(NodeStatus.Lock.namesMax).map { name($0.claim) },
            waiters: waiting.prefix(NodeStatus.Lock.namesMax).map(name), waiting: waiting.count)
    }

    /// Returns the state of a ticket's claim; nil if there is none.
    func state(of ticket: Ticket) -> TicketState? {
        if let hold = holds.first(where: { $0.claim.party.ticket == ticket }) { return .granted(token: hold.token) }
        return waiting.contains { $0.party.ticket == ticket } ? .waiting : nil
    }

    /// Appends a claim to the queue.
    mutating func add(_ claim: Claim) { waiting.append(claim) }

    /// Admits waiting claims in order while there is room, and returns them.
    mutating func admit(token: UInt64) -> [Claim] {
        var admitted: [Claim] = []
        while let next = waiting.first, next.weight <= capacity - used {
            waiting.removeFirst()
            holds.append(Hold(claim: next, token: token))
            used += next.weight
            admitted.append(next)
        }
        return admitted
    }

    /// Removes a ticket's claim. Returns false if there is none.
    mutating func remove(_ ticket: Ticket) -> Bool {
        // The claim is usually admitted, and then the queue is not searched.
        guard let place = holds.firstIndex(where: { $0.claim.party.ticket == ticket }) else {
            return remove { $0.ticket == ticket }
        }
        used -= holds.remove(at: place).claim.weight
        return true
    }

    /// Removes the claims of all matching parties. Returns false if there were none.
    mutating func remove(where isGone: (Party) -> Bool) -> Bool {
        let before = holds.count + waiting.count
        holds.removeAll { hold in
            guard isGone(hold.claim.party) else { return false }
            used -= hold.claim.weight
            return true
        }
        waiting.removeAll { isGone($0.party) }
        return holds.count + waiting.count < before
    }
}

/// The numbers of holders and waiters at a gate.
struct Occupancy: Codable, Sendable, Equatable {
    let holders: Int
    let waiting: Int
}
