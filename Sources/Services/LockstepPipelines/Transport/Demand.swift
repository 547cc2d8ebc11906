/// The pipeline that a caller wants, and the versions of it that can take the caller's requests.
package struct Demand: Sendable, Codable {
    let pipeline: String
    let encoding: String
    /// The beginning of the ``Graph/signature`` for which the caller makes its arguments; empty for any signature.
    let signature: String
    /// True if the last stage is to give its results a form that needs none of its own code, as an HTTP server needs it.
    let wantsPlainResults: Bool

    package init(pipeline: String, encoding: String, signature: String = "", wantsPlainResults: Bool = false) {
        self.pipeline = pipeline
        self.encoding = encoding
        self.signature = signature
        self.wantsPlainResults = wantsPlainResults
    }

    func isMet(by graph: Graph) -> Bool { graph.encoding == encoding && graph.signature.hasPrefix(signature) }
}
