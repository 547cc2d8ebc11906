import LockstepCoreTesting

/// A counter that is zero at first; adding returns the sum.
package struct CounterModel: SequentialModel {
    /// The amount to add.
    package typealias Input = Int

    /// The initial sum.
    package let initial = 0

    /// Makes the model.
    package init() {}

    /// Refuses any output other than the previous sum plus the amount.
    package func step(_ sum: Int, _ amount: Int, _ output: Int?) -> Int? {
        output == nil || output == sum + amount ? sum + amount : nil
    }
}
