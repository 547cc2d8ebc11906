/// The part of a replica that compares its updates with those of other builds.
protocol ComparisonRunner: AnyObject {
    /// Begins a view. The plan is nil if all replicas run one build.
    func begin(_ plan: BuildComparison.Plan?)

    /// Takes part in the comparison after a state transfer, and answers a reply when the replica has agreed with the others.
    func join(_ agreement: PendingReply)
}
