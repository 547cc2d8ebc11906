import LockstepConsole

/// The named figures of a measurement, and its goals.
struct GoalReport {
    private var figures: [(name: String, value: UInt64)] = []
    var goals: [Goal] = []

    mutating func add(_ name: String, _ value: UInt64) { figures.append((name, value)) }

    func print(asJSON: Bool) throws {
        guard !asJSON else {
            let object: JSONObject = [
                "figures": Dictionary(figures.map { ($0, $1) }) { $1 }, "goals": goals.map(\.json),
            ]
            return Terminal.writeLine(try object.line())
        }
        let lines =
            figures.map { "  " + $0.rightPadded(to: 56) + $1.grouped.leftPadded(to: 16) } + [""] + goals.map(\.text)
        for line in lines { Terminal.writeLine(line) }
    }
}
