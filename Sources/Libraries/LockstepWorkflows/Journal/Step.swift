import FoundationEssentials
import LockstepShards

/// The identity of a step, which each replay must repeat.
@Wire
struct StepID: Codable, Sendable, Equatable, CustomStringConvertible {
    let name: String
    /// The hash of a call's key and arguments; 0 for other steps.
    let digest: UInt64
    var isUndo = false

    init(_ name: String, digest: UInt64 = 0) {
        self.name = name
        self.digest = digest
    }

    /// Creates the marker by which a workflow has taken the path of a patch.
    init(patch name: String) { self.init("patch \"\(name)\"") }

    var isPatch: Bool { name.hasPrefix("patch \"") }

    var description: String { isUndo ? "\(name) (undoing)" : name }
}

/// A step that has ended.
@Wire
struct StepRecord: Codable, Sendable {
    let id: StepID
    let outcome: EncodedOutcome
    /// The error of the following steps, if the workflow was cancelled before this step ended. So each replay meets the cancellation at the
    /// same step, and never skips work that an earlier run may have begun.
    let interruption: WorkflowError?
}

/// The step that has begun and not ended. A workflow has at most one.
@Wire
struct PendingStep: Codable, Sendable {
    @Wire
    enum Wait: Codable, Sendable, Equatable {
        case call(EffectID)
        /// The call has asked another workflow for its outcome.
        case workflow(EffectID)
        case time
        case signal(String)
        case retry(failures: Int, error: String)
    }

    let id: StepID
    let wait: Wait

    /// The number of attempts that have failed.
    var failures: Int { if case .retry(let failures, _) = wait { failures } else { 0 } }
}

/// A runner's request for the step at the end of its journal.
@Wire
enum StepAction: Codable, Sendable {
    /// Leaves an update of an actor, for the keys at some positions.
    case call(OutgoingCall, keys: [UInt64])
    /// Starts another workflow.
    case start(GroupID, id: String, input: [UInt8], timeLimit: Duration?)
    /// Waits for the outcome of another workflow.
    case awaitResult(of: GroupID, id: String, ownName: GroupID)
    /// Ends the runner, whose call has had no outcome for a while.
    case suspend
    case sleep(Duration)
    case sleepUntil(Date)
    case receive(String, timeout: Duration)
    /// Plans another attempt after an error.
    case retry(error: String)
    /// Records an outcome that the runner has got itself.
    case end(EncodedOutcome)

    var isSuspension: Bool { if case .suspend = self { true } else { false } }

    /// Makes one attempt at some work, and returns the request that records it.
    ///
    /// - Throws: An error if the result cannot be encoded.
    static func ofAttempt(retrying mayRetry: (any Error) -> Bool, _ work: () async throws -> some Encodable)
        async throws -> StepAction
    {
        let result: any Encodable
        do {
            result = try await work()
        } catch {
            let outcome = EncodedOutcome(thrown: error)
            return mayRetry(error) ? .retry(error: outcome.problem ?? "") : .end(outcome)
        }
        return .end(.result(try WireWriter.bytes(of: result)))
    }
}

/// The journal's answer to a ``StepAction``.
@Wire
enum StepProgress: Codable, Sendable {
    case ended(StepRecord)
    /// The outcome of the call will be published after this cursor.
    case calling(ChangeCursor)
    /// The runner must stop. The journal begins another runner when the workflow can continue.
    case stop
}

extension EncodedOutcome {
    /// The description of the error; nil for a result.
    var problem: String? {
        switch self {
        case .result, .redirected: nil
        case .failed(_, let message), .threw(_, let message): message
        }
    }
}
