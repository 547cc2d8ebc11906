import ArgumentParser
import Foundation
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// The options of a comparison with Open MPI.
struct MessagePassingOptions: ParsableArguments {
    @Option(help: "The folder with the programs for Open MPI.")
    var mpi = "Benchmarks/mpi"

    @Flag(help: "Leave out Open MPI.")
    var noPeers = false
}

/// A program for Open MPI, built for one comparison.
struct MessagePassing {
    private let folder: TemporaryFolder

    /// Builds a program. Returns nil if the options leave Open MPI out.
    init?(_ name: String, _ options: MessagePassingOptions) throws {
        guard !options.noPeers else { return nil }
        folder = try TemporaryFolder(in: nil)
        let build = ["mpicc", "-std=c11", "-O3", "-o", "\(folder.path)/program", "\(options.mpi)/\(name).c"]
        do { _ = try Self.run(build) } catch let failure as ProgramFailure {
            throw ProgramFailure(
                """
                \(failure)
                Install openmpi-bin and libopenmpi-dev, and run this in Lockstep's folder or give --mpi. Or add --no-peers.
                """)
        }
    }

    /// Runs the program, and returns a number of the JSON object that it prints.
    func measure(_ field: String, members: Int, _ arguments: [String]) throws -> UInt64 {
        // Without yielding, more processes than cores are a thousand times slower.
        let launch = [
            "mpirun", "--allow-run-as-root", "--oversubscribe", "--mca", "mpi_yield_when_idle", "1", "-np",
            "\(members)",
        ]
        let lines = try Self.run(launch + ["\(folder.path)/program"] + arguments)
        guard let line = lines.last(where: { $0.hasPrefix("{") }),
            let value = try JSONDecoder().decode([String: Double].self, from: Data(line.utf8))[field]
        else { throw ProgramFailure("Open MPI has printed no result: \(lines.joined(separator: " "))") }
        return UInt64(value)
    }

    private static func run(_ command: [String]) throws -> [String] {
        let process = try ChildProcess("/usr/bin/env", command)
        let lines = process.lines(until: .now + PerfLimits.answer * 2)
        guard process.isAtEnd, process.waitForExit().isSuccess else {
            throw ProgramFailure("\(command[0]) has failed: \(lines.joined(separator: " "))")
        }
        return lines
    }
}
