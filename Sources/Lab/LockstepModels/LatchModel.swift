import LockstepCoreTesting

/// The model of a countdown latch, which opens when its count reaches zero.
package struct LatchModel: SequentialModel {
    /// An operation on the latch.
    package enum Input: Hashable, Sendable {
        /// Returns the remaining count.
        case countDown
        /// Returns once the latch is open, with any value.
        case wait
    }

    /// The latch's initial count.
    package let initial: Int

    /// Makes the model of a latch that opens after `count` countdowns.
    package init(count: Int) { initial = count }

    /// Refuses a count other than the previous one minus one, and a wait that returns before the latch is open.
    package func step(_ left: Int, _ input: Input, _ output: Int?) -> Int? {
        switch input {
        case .countDown:
            let next = max(0, left - 1)
            return output == nil || output == next ? next : nil
        case .wait:
            return output == nil || left == 0 ? left : nil
        }
    }
}
