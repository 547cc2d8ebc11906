import LockstepLog

/// The catalogue's record of deleted groups. `docs/operating/backup-and-recovery.md` has the rules.
///
/// Each change begins a round. In a round every member closes the deleted groups, erases their logs, records the deletions in
/// its data directory, and reports that. A name can be hosted again when all members have reported the present round.
package struct Deletions: Codable, Sendable {
    package enum Update: Codable, Sendable {
        /// A program or an operator deletes a group.
        case request(group: String)
        /// The sender's data directory has deletions that the catalogue lacks.
        case recorded([DeletedHistory])
        /// The sender has done all that a round asks of it.
        case done(round: UInt64)
    }

    /// A group that the members are closing.
    package struct Closing: Codable {
        /// True if every log of this name is erased, and false if only the logs of deleted histories are.
        package var erasesAnyLog = false
        /// The memory that each member may use again, by incarnation.
        package var places: [UInt64: GroupPlace] = [:]
    }

    /// The present round; 0 until a member with a log has joined, or a group is deleted.
    package private(set) var round: UInt64 = 0
    /// The latest deleted histories of durable groups, oldest first. Every data directory records them.
    package private(set) var histories: [DeletedHistory] = []
    /// The latest requests, each with a number of its own as the origin. They tell a node that rejoins which groups have ended.
    private(set) var requests: [DeletedHistory] = []
    package private(set) var closing: [String: Closing] = [:]
    /// The last round that each member has reported, by incarnation.
    private var reported: [UInt64: UInt64] = [:]

    mutating func noteRequest(_ request: DeletedHistory) {
        requests = (requests + [request]).suffix(DeletedHistory.countMax)
        closing[request.group, default: Closing()].erasesAnyLog = true
        round += 1
    }

    /// Adds deleted histories. The first call begins a round in any case, so that all directories report their deletions.
    mutating func add(_ deleted: [DeletedHistory]) {
        let news = lacking(deleted)
        histories = (histories + news).suffix(DeletedHistory.countMax)
        if !news.isEmpty || round == 0 { round += 1 }
    }

    /// Closes a group that runs a history of which the cluster learns only now that it was deleted.
    mutating func close(_ group: String) {
        guard closing[group] == nil else { return }
        closing[group] = Closing()
        round += 1
    }

    mutating func release(_ places: [UInt64: GroupPlace], of group: String) { closing[group]?.places = places }

    mutating func noteDone(_ round: UInt64, by node: UInt64, in view: ClusterView) {
        reported[node] = round
        if isSettled(in: view) { closing = [:] }
    }

    mutating func enter(_ view: ClusterView) {
        reported = reported.filter { node, _ in view.members.contains { $0.incarnation == node } }
        if isSettled(in: view) { closing = [:] }
    }

    /// Returns those of some deleted histories that the catalogue does not have.
    package func lacking(_ deleted: [DeletedHistory]) -> [DeletedHistory] {
        var known = Set(histories)
        return deleted.filter { known.insert($0).inserted }
    }

    /// Returns all known deletions of groups of a name.
    package func all(of group: GroupID) -> Set<DeletedHistory> {
        Set((histories + requests).filter { $0.group == group.name })
    }

    /// Returns the requests to delete a group of a name. Unlike the deleted histories, they were all made in this cluster.
    package func requests(for group: GroupID) -> Set<DeletedHistory> { Set(requests.filter { $0.group == group.name }) }

    /// Returns the members that have not reported the present round.
    package func awaited(in view: ClusterView) -> [ClusterView.Member] {
        view.members.filter { $0.role.hosts && reported[$0.incarnation, default: 0] != round }
    }

    package func isSettled(in view: ClusterView) -> Bool { awaited(in: view).isEmpty }

    /// Returns true if a registration has to wait until its member has closed or erased a deleted group.
    func delays(_ registration: Registration) -> Bool {
        closing[registration.group] != nil
            || registration.directory.map {
                histories.contains(DeletedHistory(group: registration.group, origin: $0.origin))
            } == true
    }
}
