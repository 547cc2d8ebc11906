import Lockstep

/// The work of a simulated cluster's programs, and the record of it.
protocol Workload: AnyObject {
    /// The groups that every node hosts.
    var groups: [GroupID] { get }

    /// The cluster exists, and nothing has happened yet.
    func begin(in world: ClusterWorld)

    /// Returns the program of a node.
    func makeProgram(on engine: ClusterEngine) -> any Program

    /// Runs when the faults end.
    func heal()

    /// True if everything is done, at the nodes and elsewhere.
    var isAtRest: Bool { get }

    /// A bounded count that rises while the unfinished work advances. The time for a recovery begins again when it has risen.
    var progress: Int { get }

    /// A readable description of the unfinished work.
    var summary: String { get }

    /// Checks the whole run at its end.
    ///
    /// - Parameter isAtRest: False if too few nodes are left to go on.
    func finish(isAtRest: Bool) throws

    /// The number of operations performed, by name.
    var counts: [String: Int] { get }

    /// Breaks reference cycles.
    func dissolve()
}

extension Workload {
    var progress: Int { 0 }
}

/// The program of one simulated node.
protocol Program: AnyObject {
    /// The node has begun its first view.
    func begin()

    /// Returns when the node may leave.
    func prepareToLeave() async

    /// The node has lost or regained the majority of its view.
    func note(hasMajority: Bool)

    /// The process has ended.
    func end()

    /// Throws if a call has not ended long after its deadline.
    func checkDeadlines() throws(Violation)

    /// Makes `count` calls of a group.
    func call(_ group: Int, count: Int)

    /// Makes a call of a group that ends each process that runs it.
    func callBadly(_ group: Int)

    /// Asks a group for its state.
    func query(_ group: Int, _ consistency: Consistency)

    /// True if everything is done.
    var isAtRest: Bool { get }

    /// Breaks reference cycles.
    func dissolve()
}

extension Program {
    func prepareToLeave() async {}

    func note(hasMajority: Bool) {}

    func checkDeadlines() throws(Violation) {}

    func call(_ group: Int, count: Int) {}

    func callBadly(_ group: Int) {}

    func query(_ group: Int, _ consistency: Consistency) {}
}
