import LockstepConsole
import LockstepTesting

extension GoalReport {
    /// Runs a Python script that prints each figure as a name, a tab and a whole number. Returns a report of them.
    static func measure(with python: String, script: [UInt8], _ arguments: [String], within limit: Duration)
        async throws -> GoalReport
    {
        let process = try ChildProcess(
            "/usr/bin/env", [python, "-c", String(decoding: script, as: UTF8.self)] + arguments)
        let (status, lines) = try await process.finish(within: limit)
        guard status == .code(0) else {
            throw ProgramFailure("The measurement has failed:\n\(lines.suffix(30).joined(separator: "\n"))")
        }
        var report = GoalReport()
        for case let words in lines.map({ $0.split(separator: "\t") }) where words.count == 2 {
            if let figure = UInt64(words[1]) { report.add(String(words[0]), figure) }
        }
        return report
    }
}
