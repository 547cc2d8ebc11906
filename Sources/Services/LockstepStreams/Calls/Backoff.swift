import Lockstep

/// The pauses between the attempts of a call.
struct Backoff {
    /// The longest pause, which is the most that polling adds to a wait.
    private static let pauseMax = Duration.milliseconds(100)

    private var pause = Duration.milliseconds(1)
    private var timeLeft: Duration

    /// - Parameter timeout: The sum of the pauses after which the call fails.
    init(timeout: Duration) { timeLeft = timeout }

    nonisolated(nonsending) mutating func wait(for awaited: String) async throws {
        guard timeLeft > .zero else {
            throw LockstepError(
                .notExecuted,
                "The call has waited too long for \(awaited). `lockstep status` shows whether a shard is suspended.")
        }
        try await Task.sleep(for: pause)
        timeLeft -= pause
        pause = min(pause * 2, Self.pauseMax)
    }
}
