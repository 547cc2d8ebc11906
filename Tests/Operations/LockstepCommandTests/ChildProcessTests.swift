import Glibc
import LockstepTestSupport
import LockstepTesting
import Testing

@Suite("Child processes")
struct ChildProcessTests {
    private func shell(_ script: String) throws -> ChildProcess {
        try ChildProcess("/bin/sh", ["-c", script])
    }

    @Test("A child's standard output and standard error are read line by line")
    func givesTheLinesOfOutputAndErrors() async throws {
        let child = try shell("echo one; echo two >&2; printf three")
        let (status, lines) = try await child.finish(within: processTimeout)
        #expect(status == .code(0))
        #expect(lines == ["one", "two", "three"])
        #expect(child.isAtEnd)
    }

    @Test("A child's status gives its exit code or signal")
    func saysHowAProcessEnded() async throws {
        #expect(try await shell("exit 3").exitStatus(within: processTimeout) == .code(3))
        #expect(try await shell("kill -9 $$").exitStatus(within: processTimeout) == .signal(SIGKILL))
        #expect("\(ProcessStatus.code(3))" == "ended with exit code 3")
        #expect("\(ProcessStatus.signal(SIGKILL))" == "was ended by signal 9 (Killed)")
    }

    @Test("A line of a child can be awaited while the child runs")
    func givesLinesAsTheyCome() async throws {
        let child = try shell("echo ready; exec sleep 1000")
        #expect(try await child.line(within: processTimeout) { $0 == "ready" } == "ready")
        #expect(child.status == nil)
        child.terminate()
        #expect(try await child.exitStatus(within: processTimeout) == .signal(SIGTERM))
    }

    @Test("Waiting for a line that never comes throws an error with the child's output")
    func missingLineErrorHasTheOutput() async throws {
        let child = try shell("echo something else")
        let error = try await #require(throws: ProcessError.self) {
            try await child.line(within: processTimeout) { $0 == "ready" }
        }
        #expect(error.description.contains("something else"))
    }

    @Test("A child can be stopped and resumed")
    func stopsAndResumes() async throws {
        let child = try shell("echo ready; exec sleep 1000")
        _ = try await child.line(within: processTimeout)
        child.stop()
        #expect(try await state(of: child.id, becomes: "T"))
        child.resume()
        #expect(try await state(of: child.id, becomes: "S"))
    }

    @Test("A child that ignores SIGTERM is killed after the grace period")
    func childThatIgnoresSIGTERMIsKilled() async throws {
        let stubborn = try shell("trap '' TERM; echo ready; while :; do sleep 1000; done")
        let willing = try shell("echo ready; exec sleep 1000")
        for child in [stubborn, willing] { _ = try await child.line(within: processTimeout) }
        ChildProcess.end([stubborn, willing], grace: .milliseconds(100))
        #expect(stubborn.status == .signal(SIGKILL))
        #expect(willing.status == .signal(SIGTERM))
    }

    @Test("A child process ends when its handle is released")
    func leavesNothingBehind() async throws {
        var child: ChildProcess? = try shell("exec sleep 1000")
        let id = try #require(child?.id)
        #expect(kill(id, 0) == 0)
        child = nil
        #expect(kill(id, 0) == -1 && errno == ESRCH)
    }

    @Test("Starting a missing program throws an error with its path")
    func namesAProgramThatCannotBeStarted() throws {
        let error = try #require(throws: ProcessError.self) { try ChildProcess("/no/such/program") }
        #expect(error.description.contains("/no/such/program"))
    }

    @Test("Twenty concurrent children each keep their own output")
    func startsManyAtOnce() async throws {
        try await withThrowingTaskGroup { group in
            for number in 0..<20 {
                group.addTask {
                    let (_, lines) = try await shell("echo \(number)").finish(within: processTimeout)
                    #expect(lines == ["\(number)"])
                }
            }
            try await group.waitForAll()
        }
    }

    private func state(of process: pid_t, becomes wanted: Character) async throws -> Bool {
        for _ in 0..<10_000 {
            if processState(process) == wanted { return true }
            try await Task.sleep(for: .milliseconds(5))
        }
        return false
    }
}
