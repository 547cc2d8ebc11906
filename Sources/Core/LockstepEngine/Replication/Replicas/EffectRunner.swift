/// An object that carries out the effects of updates.
package protocol EffectRunner: AnyObject {
    /// Sets whether this member runs the group's effects.
    func setRunsEffects(_ runsEffects: Bool)

    /// Runs the effects that are ready; returns when to call again, on the monotonic clock, nil if not before the next
    /// update.
    func driveEffects() -> Int64?

    /// Cancels the running effects, because delivery has ended.
    func stopEffects()
}
