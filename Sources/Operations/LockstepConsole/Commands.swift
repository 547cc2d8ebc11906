import ArgumentParser
import Glibc

extension AsyncParsableCommand {
    /// Runs the subcommand that the command line names, and exits with the code of a ``ProgramExit``.
    package static func runAndExit() async {
        do {
            var command = try parseAsRoot()
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch let exit as ProgramExit {
            Glibc.exit(exit.code)
        } catch {
            let code = exitCode(for: error)
            let message = fullMessage(for: error)
            if code.isSuccess || message.isEmpty { exit(withError: error) }
            // ArgumentParser writes an error byte by byte, so a running node's log could land inside it.
            Terminal.writeError(message)
            Glibc.exit(code.rawValue)
        }
    }
}

extension ValidationError {
    /// Throws if a number is out of its range.
    package static func check(_ value: Int, in range: ClosedRange<Int>, named name: String) throws {
        guard range.contains(value) else {
            let limits = "from \(range.lowerBound) to \(range.upperBound)"
            throw ValidationError("\(name) must be \(limits), not \(value).")
        }
    }
}
