import LockstepTestSupport
import LockstepTesting
import Testing

/// The built program, with real processes.
@Suite("The soak command", .serialized)
struct SoakProcessTests {
    /// With the count that must not be 0. Over TCP, the first event of the seed cuts connections.
    @Test(
        "A short soak run finds no violation",
        arguments: [
            (["--seed", "1"], "acknowledged"), (["--seed", "6", "--tcp"], "cuts"),
            (["--seed", "2", "--coordination"], "checked"), (["--seed", "104", "--canary", "--tcp"], "acknowledged"),
        ])
    func findsNothingWrong(arguments: [String], count: String) async throws {
        let run = try await CommandRun(["soak", "--minutes", "0.05", "--members", "4", "--json"] + arguments)
        #expect(run.status == .code(0), "\(run.text)")
        try #require(run.lines.count == 1, "\(run.text)")
        #expect(run.lines[0].hasMembers(#""lost":0,"duplicated":0,"wrong":0"#), "\(run.text)")
        #expect(run.lines[0].hasMembers(#""violation":null"#), "\(run.text)")
        #expect(!run.lines[0].contains("\"\(count)\":0,"), "\(run.text)")
    }

    @Test("Rolling restarts under load fail no call", arguments: [["--pollers", "2"], ["--durable"]])
    func restartsOneByOne(arguments: [String]) async throws {
        let run = try await CommandRun(["soak", "--rolling", "--restarts", "1", "--json"] + arguments)
        #expect(run.status == .code(0) && run.text.contains(#""restarts":1,"#), "\(run.text)")
    }

    @Test(
        "The soak command rejects an option that is out of range",
        arguments: [
            (["--members", "2"], "--members must be from 3 to 16, not 2."),
            (["--minutes", "0"], "--minutes must be more than 0 and at most 10080, not 0.0."),
            (["--minutes", "nan"], "--minutes must be more than 0 and at most 10080, not nan."),
        ])
    func soakRejectsOptionOutOfRange(arguments: [String], sentence: String) async throws {
        let (status, lines) = try await CommandRun.start(["soak"] + arguments).finish(within: processTimeout)
        #expect(status == .code(64))
        #expect(lines.joined(separator: "\n").contains(sentence), "\(lines)")
    }
}
