import LockstepConsole

/// The result of any measurement: its figures, and the goals that they should meet.
///
/// Most measurements add named figures one by one. Those whose figures are read in relation to each other give a ``Table``.
package struct GoalReport: PrintableReport {
    /// Figures that are laid out once for a reader, and once for a program.
    package struct Table {
        package typealias Row = (name: String, figures: String)

        /// A sentence that says what was measured.
        let heading: String
        let rows: [Row]
        /// The members of the JSON object. `Benchmarks/compare` matches their keys with those of older commits.
        let fields: [String: any Encodable]
    }

    private var figures: [(name: String, value: UInt64)] = []
    private var table: Table?
    package var goals: [Goal] = []

    /// Creates a report to which figures are added.
    package init() {}

    package init(_ heading: String, rows: [Table.Row], fields: [String: any Encodable]) {
        table = Table(heading: heading, rows: rows, fields: fields)
    }

    package mutating func add(_ name: String, _ value: UInt64) {
        precondition(table == nil, "a report has either a table or named figures")
        figures.append((name, value))
    }

    /// The last figure with a name; nil if it was not measured.
    package subscript(name: String) -> UInt64? { figures.last { $0.name == name }?.value }

    package var text: String {
        var lines = table?.lines ?? figures.map { "  " + $0.rightPadded(to: 56) + $1.grouped.leftPadded(to: 16) }
        if !goals.isEmpty { lines += [""] + goals.map(\.text) }
        if table != nil, Self.isDebugBuild {
            lines += ["", "This is a debug build, which is much slower: build with -c release to measure."]
        }
        return lines.map { $0 + "\n" }.joined()
    }

    package var json: JSONObject {
        guard var fields = table?.fields else {
            return ["figures": Dictionary(figures.map { ($0, $1) }) { $1 }, "goals": goals.map(\.json)]
        }
        fields["debugBuild"] = Self.isDebugBuild
        if !goals.isEmpty { fields["goals"] = goals.map(\.json) }
        return JSONObject(members: fields.map { ($0, $1) })
    }

    /// True if the program was built without optimization, so that its figures say little.
    private static var isDebugBuild: Bool {
        #if DEBUG
            true
        #else
            false
        #endif
    }
}

extension GoalReport.Table {
    fileprivate var lines: [String] {
        let width = rows.map(\.name.count).max() ?? 0
        return [heading, ""] + rows.map { "\($0.name.rightPadded(to: width))   \($0.figures)" }
    }
}
