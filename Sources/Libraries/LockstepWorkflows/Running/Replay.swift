import LockstepShards

/// The position of one run of a workflow's code in its journal.
struct Replay {
    /// The reason why a run adds no further step.
    enum Stop {
        /// The workflow waits, or another runner has it.
        case suspended
        /// The code cannot continue from the journal.
        case paused(reason: String)
        /// The journal has a patch that the code lacks, so this member probably runs an earlier release.
        case lacksPatch(reason: String)
        /// The journal could not be reached, so the effect has to run again.
        case failed(any Error)
    }

    /// The way in which a step gets its outcome.
    enum Turn {
        case recorded(EncodedOutcome)
        /// The step is at the end of the journal, and some attempts at it may have failed.
        case new(StepID, index: Int, failures: Int)
        /// The step throws an error, and leaves no record.
        case refused(any Error)
    }

    /// The most steps of a workflow, apart from its undoing. Each run reads all of them.
    static let stepsMax = 10_000

    private var records: [StepRecord]
    private var pending: PendingStep?
    /// The number of steps of each kind among the first ``counted`` records.
    private var counts: [String: Int] = [:]
    private var counted = 0
    /// The number of steps that this run has passed.
    private(set) var position = 0
    /// The step that waits for the journal or for its work.
    private var running: StepID?
    private(set) var stop: Stop?
    /// The number of refused steps.
    private(set) var refusals = 0
    var isUndoing = false
    /// The answer that each patch has got, so that a workflow stays on one path.
    var patches: [String: Bool] = [:]

    init(_ records: [StepRecord], pending: PendingStep?) {
        self.records = records
        self.pending = pending
    }

    /// The next step in the journal; nil at the journal's end.
    var expected: StepID? { position < records.count ? records[position].id : pending?.id }

    /// The step that has ended last.
    var previous: StepID? { position > 0 ? records[position - 1].id : nil }

    mutating func halt(_ reason: Stop) { if stop == nil { stop = reason } }

    /// Returns the number of earlier steps of a kind. It stays the same when a release adds other steps.
    mutating func occurrences(of step: StepID) -> Int {
        for record in records[counted...] { counts[record.id.description, default: 0] += 1 }
        counted = records.count
        return counts[step.description, default: 0]
    }

    /// - Parameter isMarker: True for a step that only records a decision, and which therefore follows a cancellation too.
    mutating func begin(_ step: StepID, isMarker: Bool) -> Turn {
        var step = step
        step.isUndo = isUndoing
        if let running {
            halt(
                .paused(
                    reason:
                        "The step \(step) has begun while \(running) was running. Await each step before the next step begins."
                ))
        }
        if let error = refusal(isMarker: isMarker) {
            refusals += 1
            return .refused(error)
        }
        if let expected, !accepts(step, inPlaceOf: expected) { return .refused(CancellationError()) }
        guard position < records.count else {
            running = step
            return .new(step, index: position, failures: pending?.failures ?? 0)
        }
        position += 1
        return .recorded(records[position - 1].outcome)
    }

    /// Ends the running step with the record that the journal has; returns false if that is the record of another step.
    mutating func end(with record: StepRecord) -> Bool {
        guard let step = running.take(), accepts(step, inPlaceOf: record.id) else { return false }
        records.append(record)
        pending = nil
        position += 1
        return true
    }

    /// Ends the running step and the run.
    mutating func end(because reason: Stop) {
        running = nil
        halt(reason)
    }

    /// Checks that the code, which has ended, has passed all steps of the journal.
    mutating func finish() {
        guard let step = running ?? expected else { return }
        halt(at: step, because: "The code has ended without step \(position + 1) of the journal, \(step).")
    }

    private func refusal(isMarker: Bool) -> (any Error)? {
        if stop != nil { return CancellationError() }
        if isUndoing || isMarker { return nil }
        if position > 0, let interruption = records[position - 1].interruption { return interruption }
        guard position >= Self.stepsMax else { return nil }
        return LockstepError(
            .invalid,
            "The workflow has \(Self.stepsMax) steps, which is the limit. Let it start another workflow that continues its work."
        )
    }

    private mutating func accepts(_ step: StepID, inPlaceOf recorded: StepID) -> Bool {
        guard step != recorded else { return true }
        let other = step.description == recorded.description ? "has another key or other arguments" : "asks for \(step)"
        halt(at: recorded, because: "Step \(position + 1) of the journal is \(recorded), and the code \(other).")
        return false
    }

    /// Ends the run, because the code differs from the journal at a step.
    private mutating func halt(at recorded: StepID, because difference: String) {
        guard recorded.isPatch else { return halt(.paused(reason: "\(difference) \(Self.advice)")) }
        halt(
            .lacksPatch(
                reason:
                    "\(difference) The workflow resumes automatically when its member runs a release with that patch."))
    }

    private static let advice =
        "Make the code deterministic, or guard a change of it with `steps.patched`. Then resume the workflow."
}
