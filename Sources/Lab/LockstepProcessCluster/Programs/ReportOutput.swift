import ArgumentParser
import LockstepConsole

/// The result of a measurement or a soak.
package protocol PrintableReport {
    /// The result for a reader. Each line ends with a line feed.
    var text: String { get }
    var json: JSONObject { get }
    var goals: [Goal] { get }
}

extension PrintableReport {
    package var goals: [Goal] { [] }

    /// Throws if a figure of a goal is missing or zero.
    package func checkGoalsHaveFigures() throws {
        let names = goals.filter { $0.value == nil }.map { "\"\($0.name)\"" }
        guard names.isEmpty else {
            throw ProgramFailure("These goals have a figure that is missing or zero: \(names.joined(separator: ", ")).")
        }
    }
}

/// The option `--json` of all measurements and soaks.
package struct ReportOutput: ParsableArguments {
    @Flag(help: "Print the result as one line of JSON.")
    package var json = false

    package init() {}

    /// Prints a report, and then throws if one of its goals lacks a figure.
    package func write(_ report: some PrintableReport) throws {
        Terminal.write(json ? try report.json.line() + "\n" : report.text)
        try report.checkGoalsHaveFigures()
    }
}
