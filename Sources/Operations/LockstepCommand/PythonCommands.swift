import ArgumentParser
import Glibc
import LockstepConsole
import LockstepProcesses

/// Hands `lockstep serve` to the Python package, which has to run the user's functions. The command of the wheel does not come here.
struct ServeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve", abstract: "Run a pipeline of Python functions, and offer it over HTTP.",
        discussion:
            "This runs 'python3 -m lockstep serve', which needs the Python package. 'lockstep serve --help' lists the options.",
        helpNames: [])

    @Argument(parsing: .captureForPassthrough, help: "The Python file, and the options.")
    var arguments: [String] = []

    func run() throws { try runPython(["serve"] + arguments) }
}

/// Hands `lockstep run` to the Python package.
struct RunCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Start the ranks of a PyTorch program, and restart a dead rank alone.",
        discussion:
            "This runs 'python3 -m lockstep run', which needs the Python package. 'lockstep run --help' lists the options.",
        helpNames: [])

    @Argument(parsing: .captureForPassthrough, help: "The options, the Python file, and its arguments.")
    var arguments: [String] = []

    func run() throws { try runPython(["run"] + arguments) }
}

private func runPython(_ arguments: [String]) throws {
    Spawner.unblockSignals()
    execvp("python3", (["python3", "-m", "lockstep"] + arguments).map { strdup($0) } + [nil])
    throw ProgramFailure(
        "python3 cannot be started: \(String(cString: strerror(errno))). Install Python 3.11 or later.")
}
