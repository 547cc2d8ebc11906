import FoundationEssentials
import LockstepShards

/// The state of one workflow.
public struct WorkflowStatus: Codable, Sendable, Equatable {
    /// How far a workflow has come.
    @Wire
    public enum Phase: Codable, Sendable, Comparable, CaseIterable {
        /// The workflow runs or undoes a step, or waits.
        case running
        /// The workflow cannot continue with the present release, and waits for ``WorkflowHandle/resume()``.
        case paused
        /// The workflow has returned a result.
        case succeeded
        /// The workflow has thrown an error or was cancelled, and its undoing has run.
        case failed
    }

    /// How far the workflow has come.
    public let phase: Phase
    /// The time of the workflow's start.
    public let start: Date
    /// The number of steps that have ended.
    public let stepCount: Int
    /// The step for which the workflow waits, such as `signal "approval"`; nil while the workflow's own code runs, which includes the first attempt of a `perform`.
    public let step: String?
    /// The reason for a pause or a failure, or the last error of a step that is retried.
    public let problem: String?
    /// The names of the signals that the workflow has got and not received, in their order. A workflow that has ended never receives them.
    public let unreceivedSignals: [String]
}
