import Distributed
import Lockstep

/// A write on its way along the chain.
@Wire
struct Update: Codable, Sendable {
    /// Its number, in the order that the head gives.
    var position: UInt64
    var key: String
    var value: Int
    /// The member that wants it, and the number by which that knows it.
    var client: UInt64
    var request: UInt64
}

/// A member's data, copied for a member that joins later.
@Wire
struct Copy: Codable, Sendable {
    var values: [String: Int]
    /// The last write among them.
    var applied: UInt64
    var pending: [Update]
}

enum ChainError: Error {
    case notTheHead, notTheTail, notMyNeighbour
    /// This member came later, and has not been given the data yet.
    case noData
    /// The chain has changed, and may or may not contain the write.
    case unknown
}

/// Chain replication, after van Renesse and Schneider (OSDI 2004).
///
/// The head takes writes and orders them. Each member passes them to the next, and the tail, whose writes all members
/// have, answers the clients and the reads. That it has them travels back to the head.
///
/// In the paper a master chooses the chain's members. Here the views do: only they go through the order of the group.
@Replicated
distributed actor Chain: ViewAware {
    /// The incarnations of the members, head first.
    private var members: [UInt64] = []
    @Local private let link: Link

    // This member's copy of the data.
    @Local private var values: [String: Int] = [:]
    @Local private var applied: UInt64 = 0
    /// Applied here, and perhaps not yet at the tail: the paper's "Sent".
    @Local private var pending: [Update] = []
    /// False until a member that came later has been given all this.
    @Local private var hasData = false

    init(actorSystem: LockstepSystem, link: Link) {
        self.link = link
        self.actorSystem = actorSystem
    }

    // MARK: - Members of the chain

    /// Forms the chain from these members. Every member calls this; the first call counts, and later ones learn the chain.
    distributed func form(_ members: [UInt64]) {
        if self.members.isEmpty {
            self.members = members
            hasData = true
        }
        link.follow(self.members)
    }

    /// Closes the gaps that departed members leave in the chain, and appends new members behind the tail.
    func viewChanged(_ view: GroupView) {
        guard !members.isEmpty else { return }
        let gone = Set(view.gone.map(\.incarnation))
        members.removeAll { gone.contains($0) }
        // Every member has the tail's writes. Some of these clients may have been answered before.
        if isTail { settle(upTo: applied) } else { link.settled.replace([settled]) }
        members += view.joined.map(\.incarnation)
        link.follow(members)
        // The successor may lack any pending update, so all are sent again; it drops duplicates.
        link.updates.replace(pending)
    }

    private var isTail: Bool { members.last == link.me }

    /// True if the caller comes so many places behind this member in the chain.
    private func isCaller(behind distance: Int) -> Bool {
        guard let place = members.firstIndex(of: link.me), members.indices.contains(place + distance) else {
            return false
        }
        return members[place + distance] == context.caller.incarnation
    }

    // MARK: - Data for a new member

    /// Returns the initial data for this member's successor. Later updates are forwarded to the successor.
    @Query
    distributed func copy() throws -> Copy {
        guard isCaller(behind: 1) else { throw ChainError.notMyNeighbour }
        guard hasData else { throw ChainError.noData }
        return Copy(values: values, applied: applied, pending: pending)
    }

    /// Applies the predecessor's writes, except those that this member already has.
    @Direct
    distributed func begin(with copy: Copy) {
        guard !hasData else { return }
        values = copy.values
        applied = copy.applied
        pending = copy.pending
        hasData = true
        link.updates.replace(pending)
        if isTail { settle(upTo: applied) }
    }

    // MARK: - Writes, from the head to the tail

    @Direct
    distributed func write(_ value: Int, to key: String, as request: UInt64) throws {
        guard members.first == link.me else { throw ChainError.notTheHead }
        guard hasData else { throw ChainError.noData }
        let client = context.caller.incarnation
        apply([Update(position: applied + 1, key: key, value: value, client: client, request: request)])
    }

    @Direct
    distributed func extend(_ updates: [Update]) throws {
        guard isCaller(behind: -1) else { throw ChainError.notMyNeighbour }
        guard hasData else { throw ChainError.noData }
        apply(updates)
    }

    private func apply(_ updates: [Update]) {
        for update in updates where update.position == applied + 1 {
            values[update.key] = update.value
            applied = update.position
            pending.append(update)
            link.updates.put([update])
        }
        if isTail { settle(upTo: applied) }
    }

    // MARK: - And back

    @Direct
    distributed func acknowledge(_ position: UInt64) throws {
        guard isCaller(behind: 1) else { throw ChainError.notMyNeighbour }
        settle(upTo: position)
    }

    /// Records that all successors have the writes before `position`.
    private func settle(upTo position: UInt64) {
        let done = pending.prefix { $0.position <= position }
        if isTail { link.replies.put(Array(done)) }
        pending.removeFirst(done.count)
        link.settled.replace([settled])
    }

    private var settled: UInt64 { pending.first.map { $0.position - 1 } ?? applied }

    /// The tail has done these.
    @Direct
    distributed func finish(_ requests: [UInt64]) { link.finish(requests) }

    // MARK: - Reads

    @Query
    distributed func read(_ key: String) throws -> Int {
        guard isTail else { throw ChainError.notTheTail }
        guard hasData else { throw ChainError.noData }
        return values[key, default: 0]
    }

    /// Reads this member's value, even if it is not the tail: a mistake that the checker has to find.
    @Query
    distributed func peek(_ key: String) -> Int { values[key, default: 0] }
}
