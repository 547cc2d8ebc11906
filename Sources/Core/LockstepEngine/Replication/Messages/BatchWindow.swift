/// The number of independent calls that may travel as one batch.
///
/// The results of a batch count together against `valueLimitBytes`, and against the bytes that a session keeps for a retry. So the
/// number begins small, and grows only while the results are small.
package struct BatchWindow: Sendable {
    private static let resultBytes = 1 << 15

    package private(set) var calls = 4

    package init() {}

    /// Adapts to the outcomes of the last batch.
    package mutating func note(_ outcomes: [ReplyOutcome]) {
        guard !outcomes.isEmpty else { return }
        let bytes = outcomes.reduce(1) { $0 + $1.encodedBytes }
        calls = max(1, min(max(calls, 4 * outcomes.count), outcomes.count * Self.resultBytes / bytes))
    }
}
