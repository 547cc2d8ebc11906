import Lockstep

/// Ends a program of this package with an exit code, after it has printed the reason.
package struct ProgramExit: Error {
    package let code: Int32

    package init(code: Int32) { self.code = code }

    package static let failure = ProgramExit(code: 1)

    /// Creates the exit code that a shell reports for a process ended by `signal`.
    package init(signal: Int32) { code = 128 + signal }
}

/// The reason why a program failed, in a sentence.
package struct ProgramFailure: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// Runs a node, and ends the program with the exit code that tells a supervisor what to do.
package func endWell(_ body: () async throws -> Void) async throws {
    do {
        try await body()
    } catch let error as LockstepError {
        Terminal.writeError("\(error)")
        throw ProgramExit(code: error.exitCode)
    }
}
