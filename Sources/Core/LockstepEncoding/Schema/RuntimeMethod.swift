/// The numbers of the methods that every replica has beside those of its actor.
package enum RuntimeMethod {
    /// Runs the calls of a ``CallList`` as one update, and returns their ``BatchOutcomes``.
    package static let batch: UInt32 = 1
    /// Takes the outcome of a call that this group has made, and that a shard has postponed, or the failure of a skipped timer.
    package static let completion: UInt32 = 2

    /// Returns a method's name, for messages; nil for a method of an actor.
    package static func name(of number: UInt32) -> String? { [batch: "batch", completion: "completion"][number] }
}
