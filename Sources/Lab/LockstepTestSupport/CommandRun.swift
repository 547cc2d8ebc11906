import LockstepProcesses

/// The timeout of a test that waits for a process. It is long enough for any machine, because no test is about time.
package let processTimeout = Duration.seconds(60)

/// The result of a built program: of `lockstep`, `lockstep-lab`, `lockstep-perf` or `lockstep-demo`, as the first argument requires.
package struct CommandRun {
    package let status: ProcessStatus
    package let lines: [String]

    package var text: String { lines.joined(separator: "\n") }

    /// Runs the program to its end.
    package init(_ arguments: String...) async throws { try await self.init(arguments) }

    package init(_ arguments: [String]) async throws {
        (status, lines) = try await Self.start(arguments).finish(within: processTimeout)
    }

    /// Starts the program.
    package static func start(_ arguments: [String]) throws -> ChildProcess {
        switch arguments.first {
        case "demo": try ChildProcess(ExecutableFolder.path(of: "lockstep-demo"), Array(arguments.dropFirst()))
        case "perf": try ChildProcess(ExecutableFolder.path(of: "lockstep-perf"), Array(arguments.dropFirst()))
        case "sim", "soak": try ChildProcess(ExecutableFolder.path(of: "lockstep-lab"), arguments)
        default: try ChildProcess(ExecutableFolder.path(of: "lockstep"), arguments)
        }
    }
}

/// The members of a demonstration and their processes, from the line that names them.
package func processes(in line: String) -> [(name: Substring, process: Int32)] {
    line.dropFirst("Processes: ".count).dropLast().split(separator: ",").compactMap { item in
        let words = item.split(separator: " ")
        return words.count == 2 ? Int32(words[1]).map { (words[0], $0) } : nil
    }
}
