import LockstepConsole

/// The named figures of a measurement, and its goals.
struct GoalReport: PrintableReport {
    private var figures: [(name: String, value: UInt64)] = []
    var goals: [Goal] = []

    mutating func add(_ name: String, _ value: UInt64) { figures.append((name, value)) }

    /// The last figure with a name; nil if it was not measured.
    subscript(name: String) -> UInt64? { figures.last { $0.name == name }?.value }

    var text: String {
        let lines =
            figures.map { "  " + $0.rightPadded(to: 56) + $1.grouped.leftPadded(to: 16) } + [""] + goals.map(\.text)
        return lines.joined(separator: "\n") + "\n"
    }

    var json: JSONObject { ["figures": Dictionary(figures.map { ($0, $1) }) { $1 }, "goals": goals.map(\.json)] }
}
