/// The results and the names of a measurement's members, in matching order.
struct PerfFindings<Result: Sendable>: Sendable {
    let results: [Result]
    let names: [String]

    /// - Parameter names: Nil for the names that a parent gives to the members that it starts.
    init(_ results: [Result], names: [String]? = nil) {
        self.results = results
        self.names = names ?? results.indices.map(SteppedMembers.name(of:))
    }
}
