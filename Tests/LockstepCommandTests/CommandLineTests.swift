import LockstepTesting
import Testing

@Suite("The command line")
struct CommandLineTests {
    @Test("The help lists the public commands and hides the internal one")
    func helpListsTheCommands() async throws {
        let run = try await CommandRun("--help")
        #expect(run.status == .code(0))
        for command in ["perf", "soak", "sim", "status", "doctor"] {
            #expect(run.lines.contains { $0.hasPrefix("  \(command) ") }, "\(run.text)")
        }
        #expect(!run.text.contains("fleet-member"))
        #expect(try await CommandRun("demo", "--help").text.contains("--kill"))
    }

    @Test(
        "The demo rejects an option that is out of range",
        arguments: [
            ["--members", "0"], ["--members", "65"], ["--seconds", "0"], ["--callers", "0"],
            ["--callers", "1025"],
        ])
    func demoRejectsOptionOutOfRange(arguments: [String]) async throws {
        let run = try await CommandRun("demo", arguments[0], arguments[1])
        #expect(run.status == .code(64))
        #expect(run.text.contains("\(arguments[0]) must be from 1 to "), "\(run.text)")
        #expect(run.text.contains("not \(arguments[1])."), "\(run.text)")
    }

    @Test("An unknown option or command exits with code 64")
    func unknownOptionExitsWith64() async throws {
        #expect(try await CommandRun("demo", "--speed", "9").status == .code(64))
        #expect(try await CommandRun("dance").status == .code(64))
    }

    @Test("The doctor reports on the host and fails only for a bad finding")
    func doctorReportsOnTheHost() async throws {
        let run = try await CommandRun("doctor")
        for word in ["kernel", "core", "NUMA", "RDMA", "over shared memory, each within", "over TCP"] {
            // A host without a library is told so by its name.
            let isNamed = run.text.contains(word) || word == "RDMA" && run.text.contains("libibverbs")
            #expect(isNamed, "\(run.text)")
        }
        let isBad = run.lines.contains { $0.hasPrefix("bad ") }
        #expect(run.status == .code(isBad ? 1 : 0))
    }
}
