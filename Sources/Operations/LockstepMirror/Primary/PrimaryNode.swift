import Lockstep
import LockstepLog
import Logging

/// A node of the primary cluster: `MirroredNode`, or the node of a simulation. `MirroredNode` documents the requirements.
protocol PrimaryNode: Sendable {
    var policy: Mirroring.Policy { get }
    var logger: Logger { get }
    var configuration: NodeConfiguration { get }
    var view: ClusterView { get }
    var manifest: Manifest { get }
    var bytesWritten: Int { get }

    func setFence(until end: Int64, refusal: LockstepError?)
    func change(_ body: @escaping @Sendable (inout Manifest) -> Void) throws
    func endAsSuperseded()
    func endAsSuperseded(after answer: @escaping @Sendable () -> Void) throws
    func survey(then done: @escaping @Sendable (LogSurvey?) -> Void)
}

extension MirroredNode: PrimaryNode {}
