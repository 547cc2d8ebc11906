/// A counter that is zero at first; adding returns the sum.
public struct CounterModel: SequentialModel {
    /// The amount to add.
    public typealias Input = Int

    /// The initial sum.
    public let initial = 0

    /// Makes the model.
    public init() {}

    /// Refuses any output other than the previous sum plus the amount.
    public func step(_ sum: Int, _ amount: Int, _ output: Int?) -> Int? {
        output == nil || output == sum + amount ? sum + amount : nil
    }
}
