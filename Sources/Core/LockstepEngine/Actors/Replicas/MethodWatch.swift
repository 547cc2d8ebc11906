import Logging

/// Times the methods of a replica. It tells the watchdog which method runs, learns which methods are short, and reports slow methods.
final class MethodWatch {
    @exclusivity(unchecked) private var turn = TurnWatch()
    @exclusivity(unchecked) private var pace = MethodPace()
    private var copies = CopyWatch()
    private var reports = SlowReports()
    private let progress: PollerProgress
    private let schema: ActorSchema
    private let execution: GroupOptions.Execution
    private let metrics: GroupMetrics
    private let logger: Logger

    init(
        _ schema: ActorSchema, _ execution: GroupOptions.Execution, _ progress: PollerProgress, _ metrics: GroupMetrics,
        _ logger: Logger
    ) {
        self.schema = schema
        self.execution = execution
        self.progress = progress
        self.metrics = metrics
        self.logger = logger
    }

    /// Tells the watchdog that a method begins, with a call of `size` bytes.
    @inline(__always)
    func noteRunning(_ method: UInt32, size: Int = 0) { progress.begin(method: method, size: size) }

    // MARK: - Short methods

    /// Returns true if a method may run on any thread (``MethodPace``).
    @inline(__always)
    func isShort(_ method: UInt32) -> Bool { pace.isShort(method) }

    /// Returns the time on the monotonic clock if this run of a method decides whether the method is short; otherwise nil.
    @inline(__always)
    func beginTrial(of method: UInt32) -> Int64? { pace.begin(method) }

    func endTrial(of method: UInt32, begunAt start: Int64) { pace.end(method, begunAt: start) }

    // MARK: - Slow methods

    /// Starts the timing of the next method.
    @inline(__always)
    func beginTiming() { turn.begin() }

    /// Returns true if the method that has just ended took long, and starts the timing of the next method.
    @inline(__always)
    func endTiming() -> Bool { turn.isSlow }

    /// Watches a state that has just been captured, because an update may have to copy the collections that the capture holds.
    func watchCopies(of state: inout CapturedState) { copies.watch(&state) }

    /// Counts and logs the method that ``endTiming()`` has found slow.
    ///
    /// - Parameter copiedForRollback: Returns the fixes for the large collections of which the method has kept the previous values.
    func reportSlow(_ method: UInt32, isReplaying: Bool, copiedForRollback: () -> [String]) {
        pace.forget(method)
        guard !isReplaying else { return }
        metrics.noteSlow()
        let duration = turn.duration
        guard reports.admit(method, taking: duration, at: turn.last) else { return }
        if let fix = copies.fix(within: duration) {
            return logger.warning(
                "an update took long, probably to copy a large standard collection that a snapshot or a hash was reading",
                metadata: ["fix": "\(fix)", "milliseconds": "\(duration / 1_000_000)"])
        }
        if case let fixes = copiedForRollback(), !fixes.isEmpty {
            return logger.warning(
                "an update took long, probably to copy a large standard collection, which a method that can throw needs for its rollback",
                metadata: [
                    "method": "\(schema.name(ofMethod: method))", "fix": "\(fixes.joined(separator: "; "))",
                    "milliseconds": "\(duration / 1_000_000)",
                ])
        }
        let who = execution == .dedicatedThread ? "the group" : "the node"
        let what =
            switch schema.method(numbered: method)?.kind {
            case .update: "an update"
            case .query: "a query"
            case .direct: "a direct method"
            case nil: method == 0 ? "a message of a client's session" : "an update"
            }
        logger.warning(
            "\(what) took long; \(who) delivers nothing else meanwhile",
            metadata: ["method": "\(schema.name(ofMethod: method))", "milliseconds": "\(duration / 1_000_000)"]
        )
    }
}
