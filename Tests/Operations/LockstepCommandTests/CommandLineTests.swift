import LockstepTestSupport
import LockstepTesting
import Testing

@Suite("The command line")
struct CommandLineTests {
    @Test("The help of each command lists its own subcommands, and hides the internal ones")
    func helpListsTheCommands() async throws {
        for (program, own, other) in [
            ("lockstep", ["status", "doctor"], "soak"), ("lockstep-lab", ["soak", "sim"], "status"),
        ] {
            let run = try await ChildProcess(ExecutableFolder.path(of: program), ["--help"]).finish(
                within: processTimeout)
            #expect(run.status == .code(0))
            let listed = run.lines.filter { $0.hasPrefix("  ") }.compactMap { $0.split(separator: " ").first }.map(
                String.init)
            #expect(own.allSatisfy(listed.contains), "\(run.lines)")
            #expect(!listed.contains(other) && !listed.contains("worker"))
        }
        #expect(try await CommandRun("demo", "--help").text.contains("--kill"))
    }

    @Test("An unknown option or command exits with code 64")
    func unknownOptionExitsWith64() async throws {
        #expect(try await CommandRun("demo", "--speed", "9").status == .code(64))
        #expect(try await CommandRun("dance").status == .code(64))
    }

    @Test(
        "An error is written at once, so that no line of the log can land inside it",
        arguments: ["lockstep", "lockstep-lab", "lockstep-demo"])
    func errorIsWrittenAtOnce(program: String) async throws {
        // A packet socket keeps the bounds between writes, which a pipe does not.
        let printFirstWrite = """
            import socket, subprocess, sys
            reader, writer = socket.socketpair(type=socket.SOCK_SEQPACKET)
            subprocess.Popen(sys.argv[1:], stderr=writer)
            print(reader.recv(65536).decode(), end="")
            """
        let path = try ExecutableFolder.path(of: program)
        let whole = try await ChildProcess(path, ["--speed"]).finish(within: processTimeout)
        let first = try await ChildProcess("/usr/bin/python3", ["-c", printFirstWrite, path, "--speed"])
            .finish(within: processTimeout)
        #expect(whole.lines.contains { $0.contains("--speed") })
        #expect(first.lines == whole.lines)
    }

    @Test("The doctor reports on the host and fails only for a bad finding")
    func doctorReportsOnTheHost() async throws {
        let run = try await CommandRun("doctor")
        for word in ["kernel", "core", "NUMA", "RDMA", "over shared memory, each within", "over TCP"] {
            // A host without a library is told so by its name.
            let isNamed = run.text.contains(word) || word == "RDMA" && run.text.contains("libibverbs")
            #expect(isNamed, "\(run.text)")
        }
        #expect(!run.text.contains("cannot reach each other over TCP"), "\(run.text)")
        let isBad = run.lines.contains { $0.hasPrefix("bad ") }
        #expect(run.status == .code(isBad ? 1 : 0))
    }
}
