@_exported import LockstepShards

/// The name and the types of a kind of workflow, which its hosts and its clients share.
///
/// ```swift
/// let booking = Workflow<Itinerary, String>("bookings")
/// ```
///
/// A program that only lists, cancels or resumes workflows may name them as `Workflow<Never, Never>`.
public struct Workflow<Input: Codable & Sendable, Output: Sendable>: Sendable {
    /// The name under which the workflows are hosted.
    public let name: GroupID
    let encode: @Sendable (Output) throws -> [UInt8]
    let decode: @Sendable ([UInt8]) throws -> Output

    /// Names workflows that have a result.
    public init(_ name: GroupID) where Output: Codable {
        self.name = name
        encode = { try WireWriter.bytes(of: $0) }
        decode = { try WireReader.value(in: $0) }
    }

    /// Names workflows without a result.
    public init(_ name: GroupID) where Output == Void {
        self.name = name
        encode = { _ in [] }
        decode = { _ in }
    }
}

/// The name and the type of a message that a workflow can wait for. The type is `Codable`, or `Void`.
///
/// ```swift
/// let approval = Signal<Bool>("approval")
/// ```
public struct Signal<Value: Sendable>: Sendable {
    /// The name that senders and the workflow share.
    public let name: String

    /// Names a signal.
    public init(_ name: String) { self.name = name }
}

/// An error that ends ``Steps/perform(_:attempts:timeout:_:)->Value`` at once, because another attempt would not help.
///
/// ```swift
/// struct CardDeclined: TerminalError {}
/// ```
public protocol TerminalError: Error, Codable {}

/// A reason why a workflow has failed that is not an error of its own code.
public enum WorkflowError: TerminalError, Equatable, CustomStringConvertible {
    /// A program or an operator has cancelled the workflow.
    case cancelled
    /// The time limit of the workflow has passed.
    case timeLimitExceeded
    /// The workflow has failed, and some of its steps could not be undone. The texts describe the first error and the errors of the undoing.
    case undoFailed(cause: String, errors: [String])

    /// A sentence about the failure.
    public var description: String {
        switch self {
        case .cancelled: "The workflow was cancelled."
        case .timeLimitExceeded: "The time limit of the workflow has passed."
        case .undoFailed(let cause, let errors):
            "Some steps could not be undone: \(errors.joined(separator: "; ")). The workflow had failed with: \(cause)"
        }
    }
}
