/// A fact about the state of one of the runtime's own actors, which an operator should know.
package struct StatusNote: Sendable {
    package let text: String
    /// The operator's next step; nil if the fact needs none. A note with advice is a warning in the node's report.
    package let advice: String?

    package init(_ text: String, advice: String? = nil) {
        self.text = text
        self.advice = advice
    }
}
