import Glibc
import LockstepTestSupport
import LockstepTesting
import Testing

/// The built program, with real processes. One at a time: each starts several.
@Suite("The demo command", .serialized)
struct DemoProcessTests {
    @Test("A demo of three processes ends with equal replicas")
    func threeCopiesAreEqual() async throws {
        let run = try await CommandRun("demo", "--seconds", "1", "--plain")
        #expect(run.status == .code(0), "\(run.text)")
        #expect(run.lines.first?.hasPrefix("Three processes find each other by the name demo-") == true)
        expectEqualCopies(run, members: 3)
        #expect(run.lines.last?.hasPrefix("All three copies are equal: ") == true)
    }

    @Test("The demo runs with one member")
    func oneMemberIsEnough() async throws {
        let run = try await CommandRun("demo", "--seconds", "1", "--plain", "--members", "1")
        #expect(run.status == .code(0), "\(run.text)")
        expectEqualCopies(run, members: 1)
    }

    @Test("Two demos run at once in separate clusters")
    func twoDemosDoNotDisturbEachOther() async throws {
        async let one = CommandRun("demo", "--seconds", "1", "--plain", "--members", "2", "--callers", "4")
        async let other = CommandRun("demo", "--seconds", "1", "--plain", "--members", "2", "--callers", "4")
        for run in try await [one, other] {
            #expect(run.status == .code(0), "\(run.text)")
            expectEqualCopies(run, members: 2)
        }
        #expect(try await one.lines.first != other.lines.first)
    }

    @Test("`demo --kill` replaces killed members and runs each update exactly once")
    func theKilledAreReplacedAndNothingIsLost() async throws {
        let run = try await CommandRun("demo", "--kill", "--seconds", "2", "--callers", "4")
        #expect(run.status == .code(0), "\(run.text)")
        let kills = run.lines.count { $0.contains(" is killed. View ") }
        #expect(kills > 0)
        #expect(run.lines.count { $0.contains(" comes, and is given the state. View ") } >= kills)
        #expect(run.lines.last?.hasSuffix(", and each is on every replica exactly once.") == true)
    }

    @Test("The demo reports a member killed from outside and ends the others")
    func aKilledMemberIsReported() async throws {
        let demo = try CommandRun.start(["demo", "--seconds", "4", "--plain"])
        let members = try await membersAtWork(in: demo)
        #expect(kill(members[2].process, SIGKILL) == 0)
        let (status, lines) = try await demo.finish(within: processTimeout)
        #expect(status == .code(1))
        let obituary = "charlie (process \(members[2].process)) was ended by signal 9 (Killed)."
        #expect(lines.contains(obituary), "\(lines)")
        expectGone(members.map(\.process))
    }

    @Test("Interrupting the demo ends its members", arguments: [SIGINT, SIGTERM])
    func anInterruptionEndsTheMembers(signal: Int32) async throws {
        let demo = try CommandRun.start(["demo", "--seconds", "1000", "--plain"])
        let members = try await membersAtWork(in: demo)
        demo.signal(signal)
        let (status, lines) = try await demo.finish(within: processTimeout)
        #expect(status == .signal(signal), "as shells write it, 128 and the signal")
        #expect(lines.last == "Stopped. All members have been ended.")
        expectGone(members.map(\.process))
    }

    @Test("Members exit when the demo is killed")
    func theMembersDieWithAKilledDemo() async throws {
        let demo = try CommandRun.start(["demo", "--seconds", "1000", "--plain"])
        let members = try await membersAtWork(in: demo)
        demo.kill()
        _ = try await demo.finish(within: processTimeout)
        // They belong to init now, which may take its time to reap them.
        for member in members {
            while let state = processState(member.process), state != "Z" {
                try await Task.sleep(for: .milliseconds(5))
            }
        }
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

    // MARK: - Parts

    private func membersAtWork(in demo: ChildProcess) async throws -> [(name: Substring, process: Int32)] {
        let line = try await demo.line(within: processTimeout) { $0.hasPrefix("Processes: ") }
        _ = try await demo.line(within: processTimeout) { $0.contains("updates ") }
        let members = processes(in: line)
        try #require(members.count == 3)
        return members
    }

    private func expectEqualCopies(_ run: CommandRun, members: Int) {
        let rows = run.table
        #expect(rows.count == members)
        #expect(Set(rows.map { $0[3] }).count == 1, "updates: \(rows)")
        #expect(Set(rows.map { $0[4] }).count == 1, "hashes: \(rows)")
        #expect(Set(rows.map { $0[1] }).count == members, "ranks: \(rows)")
        for row in rows { #expect(row[3] != "0" && row[4].count == 16, "\(row)") }
    }

    private func expectGone(_ processes: [Int32]) {
        for process in processes { #expect(kill(process, 0) == -1 && errno == ESRCH, "\(process) is there") }
    }
}

extension CommandRun {
    /// The rows of the table at the end of a demonstration, as words.
    fileprivate var table: [[Substring]] {
        let body = lines.drop { !$0.hasPrefix("member ") }.dropFirst().prefix { !$0.isEmpty }
        return body.map { $0.split(separator: " ") }
    }
}
