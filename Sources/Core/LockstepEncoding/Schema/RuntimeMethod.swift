/// The numbers of the methods that every replica has beside those of its actor.
package enum RuntimeMethod {
    /// Runs the calls of a ``CallList`` as one update, and returns their ``BatchOutcomes``.
    package static let batch: UInt32 = 1
    /// Takes a notice of the runtime, such as the outcome of a call that a shard has postponed.
    package static let notice: UInt32 = 2
    /// Is no call, but gives the next call of a batch its tracing baggage.
    package static let baggage: UInt32 = 3

    /// Returns a method's name, for messages; nil for a method of an actor.
    package static func name(of number: UInt32) -> String? {
        [batch: "batch", notice: "notice", baggage: "baggage"][number]
    }
}
