import Glibc
import LockstepConsole
import LockstepProcessCluster
import LockstepTestSupport
import LockstepTesting
import Testing

@testable import LockstepLab

/// The built programs, with real processes and data directories.
@Suite("The demo and the soak of durable groups", .serialized)
struct DurableProcessTests {
    @Test("`demo --durable` kills all processes, keeps every answered update and removes its files")
    func demoKeepsEveryUpdate() async throws {
        let run = try await CommandRun("demo", "--durable", "--seconds", "1", "--callers", "4")
        #expect(run.status == .code(0), "\(run.text)")
        #expect(run.lines.contains { $0.contains(": no process is left. ") }, "\(run.text)")
        #expect(run.lines.last?.hasSuffix(", and each is on every replica exactly once.") == true)
        let folder = try #require(run.lines.first?.split(separator: " ").first { $0.hasPrefix("/") })
        #expect(access(String(folder.dropLast()), F_OK) != 0)
    }

    @Test("A short durable soak loses no update")
    func soakLosesNothing() async throws {
        let run = try await CommandRun("soak", "--durable", "--restarts", "3", "--seed", "1", "--json")
        #expect(run.status == .code(0), "\(run.text)")
        for part in [#""restarts":3"#, #""recoveryKills":1"#, #""lost":0,"duplicated":0,"wrong":0,"violation":null"#] {
            #expect(run.lines[0].hasMembers(part), "\(run.text)")
        }
        for part in [#""acknowledged":0"#, #""fullDisks":0,"mountFailure":null"#] {
            #expect(!run.lines[0].hasMembers(part), "\(run.text)")
        }
    }

    @Test(
        "Options that do not fit a durable run are rejected",
        arguments: [
            (["soak", "--restarts", "2"], "--restarts needs --durable or --rolling."),
            (["soak", "--durable", "--canary"], "--durable cannot be combined with"),
            (["demo", "--durable", "--kill"], "--durable cannot be combined with"),
        ])
    func rejectsOptions(arguments: [String], sentence: String) async throws {
        let run = try await CommandRun(arguments)
        #expect(run.status == .code(64) && run.text.contains(sentence), "\(run.text)")
    }
}
