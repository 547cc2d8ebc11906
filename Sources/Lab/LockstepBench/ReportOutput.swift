import ArgumentParser
import LockstepConsole

/// The result of a measurement or a soak.
protocol PrintableReport {
    /// The result for a reader. Each line ends with a line feed.
    var text: String { get }
    var json: JSONObject { get }
}

/// The option `--json` of all measurements and soaks.
struct ReportOutput: ParsableArguments {
    @Flag(help: "Print the result as one line of JSON.")
    var json = false

    func write(_ report: some PrintableReport) throws {
        Terminal.write(json ? try report.json.line() + "\n" : report.text)
    }
}
