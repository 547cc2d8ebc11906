import Lockstep

/// The treatment of items of a ``WorkQueue`` whose consumers fail.
@Wire
public struct RetryPolicy: Codable, Sendable, Hashable {
    /// The number of times that the item is handed out, 1 or more. After that it is dead, until
    /// ``WorkQueue/retry(_:)``.
    public var attemptsMax: Int
    /// The time that the item waits after the first failure. After each further one it is twice as long. Items behind
    /// it go on.
    public var pause: Duration
    /// The longest of these pauses.
    public var pauseMax: Duration

    /// Makes a policy. The defaults suit most work.
    public init(attemptsMax: Int = 10, pause: Duration = .seconds(1), pauseMax: Duration = .seconds(300)) {
        self.attemptsMax = attemptsMax
        self.pause = pause
        self.pauseMax = pauseMax
    }

    func check() throws {
        guard attemptsMax >= 1, pause >= .zero, pauseMax >= .zero else {
            throw LockstepError(
                .invalid, "The retry policy is \(self); it needs at least 1 attempt and no negative pause.")
        }
    }

    /// The pause after an attempt that has failed, counted from 1.
    func pause(after attempt: Int) -> Duration {
        // Further doublings could overflow, and 30 of them turn a millisecond into twelve days.
        let doublings = min(attempt - 1, 30)
        return min(pause.clamped * (1 << doublings), pauseMax)
    }
}
