/// The part of a replica that helps to decide about replicas that differ.
protocol AuditRunner: AnyObject {
    /// Asks all replicas for their ballots, at one position of the group's order.
    func requestBallots(for poll: AuditPoll)

    /// Logs why the replica has stopped serving, and saves its state in a file.
    func saveEvidence(because reason: String)
}
