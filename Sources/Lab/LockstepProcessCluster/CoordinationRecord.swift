import LockstepCoreTesting
import LockstepModels

/// A call of a process cluster's client, with its answers.
struct CoordinationRecord {
    var call: CoordinationCall
    var client: Int
    /// The start of the call, by the monotonic clock.
    var began: UInt64
    /// The answers received: at most one for a call, any number for a listener.
    var answers: [(answer: CoordinationAnswer, time: UInt64)] = []

    /// Returns the operations that may have followed from this call, though no client called them.
    ///
    /// - Parameter isOut: True if the cluster has continued without this client, and released everything it held.
    func consequences(isOut: Bool) -> [CoordinationRecord] {
        switch call.action {
        case .acquire where isOut: [unanswered(.release, call.argument)]
        case .take where isOut: answers.map { unanswered(.giveBack, $0.answer.output) }
        // If the client lost the item before finishing it, the item returns to the queue.
        case .finish where answers.isEmpty: [unanswered(.giveBack, call.argument)]
        default: []
        }
    }

    /// True if the answer gave the client a hold or an item.
    var givesSomething: Bool { !answers.isEmpty && (call.action == .acquire || call.action == .take) }

    private func unanswered(_ action: CoordinationCall.Action, _ argument: UInt64) -> CoordinationRecord {
        let call = CoordinationCall(part: call.part, action: action, name: call.name, argument: argument)
        return CoordinationRecord(call: call, client: client, began: began)
    }

    // MARK: - As operations of models

    /// The time of the call's answer; nil if its outcome is unknown.
    var ended: UInt64? { answers.first.map { max(began, $0.time) } }

    private func operation<Input, Output>(
        _ input: Input, _ output: (CoordinationAnswer) -> Output
    ) -> HistoryOperation<Input, Output> {
        HistoryOperation(input, answers.first.map { output($0.answer) }, at: began...(ended ?? began))
    }

    var ofLock: HistoryOperation<LockModel.Input, UInt64>? {
        switch call.action {
        case .acquire: operation(.acquire(client), \.output)
        case .release: operation(.release(client), \.output)
        default: nil
        }
    }

    var ofSemaphore: HistoryOperation<SemaphoreModel.Input, UInt64>? {
        switch call.action {
        case .acquire: operation(.acquire(client, permits: Int(clamping: call.argument)), \.output)
        case .release: operation(.release(client), \.output)
        default: nil
        }
    }

    var ofLatch: HistoryOperation<LatchModel.Input, Int>? {
        switch call.action {
        case .countDown: operation(.countDown) { Int(clamping: $0.output) }
        case .wait: operation(.wait) { Int(clamping: $0.output) }
        default: nil
        }
    }

    var ofCounter: HistoryOperation<Int, Int>? {
        call.action == .add ? operation(1) { Int(clamping: $0.output) } : nil
    }

    var ofValue: HistoryOperation<VersionedModel.Input, VersionedModel.Output>? {
        let key = "\(call.argument)"
        return switch call.action {
        case .get: operation(.get(key)) { VersionedModel.Output(value: $0.output, version: $0.version) }
        case .put, .replace:
            operation(.put(key, call.value, replacing: call.action == .replace ? call.version : nil)) {
                VersionedModel.Output(value: call.value, version: $0.output == 0 ? nil : $0.output)
            }
        default: nil
        }
    }

    var ofItem: HistoryOperation<ItemModel.Input, UInt64>? {
        switch call.action {
        case .offer: operation(ItemModel.Input(.add, call.argument), \.output)
        // The answer names the item taken. Without an answer, no client has seen the item.
        case .take: answers.first.map { operation(ItemModel.Input(.take(client), $0.answer.output), \.output) }
        case .finish: operation(ItemModel.Input(.finish(client), call.argument), \.output)
        case .giveBack: operation(ItemModel.Input(.giveBack(client), call.argument), \.output)
        default: nil
        }
    }
}

/// An observation of a process cluster's clients that no correct run can produce.
struct HistoryViolation: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
