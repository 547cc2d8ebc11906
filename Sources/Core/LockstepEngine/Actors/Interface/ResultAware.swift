/// A replicated actor that gets the results of its calls of other groups. Programs await such results in a workflow, which is built on this protocol.
///
/// ```swift
/// @Replicated
/// distributed actor Orders: ResultAware {
///     private var open: [EffectID: Int] = [:]
///     private var receipts: [Int: String] = [:]
///
///     distributed func place(_ order: Int, price: Int) {
///         open[call(payments).charge(price)] = order
///     }
///
///     func effectSucceeded(_ result: EffectResult) {
///         if let order = open.removeValue(forKey: result.id) { receipts[order] = try? result.value(as: String.self) }
///     }
/// }
/// ```
@_spi(Services)
public protocol ResultAware: ReplicatedActor {
    /// Handles a call of another group that has returned. The method runs as an update, once for each such call.
    func effectSucceeded(_ result: EffectResult)
}

extension ResultAware {
    /// Runs the actor's own method in its isolation.
    nonisolated func note(_ result: EffectResult) { inIsolation { $0.effectSucceeded(result) } }
}

extension EncodedOutcome {
    /// The name of the actor's method that gets this outcome.
    package var handlerName: String { hasReturned ? "effectSucceeded(_:)" : "effectFailed(_:)" }
}
