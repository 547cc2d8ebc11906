/// The behavior of an object whose operations run one at a time, against which histories are checked.
///
/// ```swift
/// struct RegisterModel: SequentialModel {
///     enum Input: Hashable { case read, write(Int) }
///     let initial = 0
///
///     func step(_ state: Int, _ input: Input, _ output: Int?) -> Int? {
///         switch input {
///         case .write(let value): value
///         case .read: output == nil || output == state ? state : nil
///         }
///     }
/// }
/// ```
public protocol SequentialModel: Sendable {
    /// The state of the object between two operations.
    associatedtype State: Hashable & Sendable
    /// An operation with its arguments.
    associatedtype Input: Hashable & Sendable
    /// The result of an operation.
    associatedtype Output: Sendable

    /// The state before the first operation.
    var initial: State { get }

    /// Returns the state after an operation; nil if it cannot have returned `output` in this state. An output of nil
    /// means that the result is unknown.
    func step(_ state: State, _ input: Input, _ output: Output?) -> State?
}

/// One operation of a history.
public struct HistoryOperation<Input: Sendable, Output: Sendable>: Sendable {
    /// The operation and its arguments.
    public let input: Input
    /// The result; nil if unknown, and then the operation may have taken effect at any time after it began, or never.
    public let output: Output?
    /// The times at which the operation began and ended, on one clock for the whole history.
    public let time: ClosedRange<UInt64>

    /// Makes an operation, such as one that was read from a log.
    public init(_ input: Input, _ output: Output?, at time: ClosedRange<UInt64>) {
        self.input = input
        self.time = output == nil ? time.lowerBound...UInt64.max : time
        self.output = output
    }
}
