import Foundation
import Glibc
import Lockstep
import LockstepCertificates
import LockstepProcesses
import LockstepTestSupport
import Testing

/// Members that are started by hand, as on several hosts. Here they are on one, with a port each.
@Suite("Measurements across hosts", .serialized)
struct PerfHostTests {
    private let cluster = "hosts-\(UInt64.random(in: .min ... .max))"
    private let names = ["a", "b", "c"]

    @Test("Separately started members measure multicast, and one prints the report")
    func oneMemberPrintsTheMulticastReport() async throws {
        let members = try start(["multicast", "--members", "3", "--fabric", "tcp", "--seconds", "0.3", "--json"])
        let reports = try await finish(members)
        let first = try #require(reports.firstIndex { $0.last?.hasMembers(#""members":3,"senders":3"#) == true })
        let report = try #require(reports[first].last)
        #expect(report.contains(#""fabric":"tcp""#) && !report.contains(#""plainStreamRatio":null"#), "\(report)")
        for (name, lines) in zip(names, reports) where name != names[first] {
            #expect(lines.last == "\(name) has done its part: \(names[first]) prints the report.", "\(lines)")
        }
    }

    @Test("Separately started members measure calls and print one report")
    func callsAreMeasuredToo() async throws {
        let members = try start(
            ["calls", "--members", "2", "--fabric", "tcp", "--seconds", "0.3", "--caller", "task", "--json"], count: 2)
        let lines = try await finish(members).flatMap { $0 }
        #expect(lines.count { $0.hasMembers(#""members":2,"callers":2"#) } == 1, "\(lines)")
        #expect(!lines.joined().contains(#""roundTripRatio":null"#), "\(lines)")
    }

    @Test("Members started with different options fail and name the difference")
    func differingOptionsAreNamed() async throws {
        let members = try start(["fabric", "--fabric", "tcp", "--seconds", "0.3"], count: 2) { number in
            ["--size", number == 0 ? "8" : "16"]
        }
        for (number, member) in members.enumerated() {
            let (status, lines) = try await member.finish(within: processTimeout)
            let other = "fabric --size \(number == 0 ? 16 : 8) --bulk-size 65536 --seconds 0.3 --pollers 1"
            let sentence = "measures with \"\(other)\""
            #expect(status == .code(1) && lines.joined().contains(sentence), "\(lines)")
            #expect(lines.joined().contains("Start all members with the same options."), "\(lines)")
        }
    }

    @Test("A measurement fails on the remaining members when one is killed", arguments: [2, 3])
    func theOthersDoNotWaitForOneThatIsLost(count: Int) async throws {
        let members = try start(
            ["multicast", "--members", "\(count)", "--fabric", "tcp", "--seconds", "1000", "--json"], count: count)
        try await waitForGroup("perf", of: names[count - 1])
        members[count - 1].kill()
        for member in members.dropLast() {
            let (status, lines) = try await member.finish(within: processTimeout)
            #expect(status == .code(1), "\(lines)")
            let isSaid = lines.contains { line in
                [
                    "is lost.", "are not heard any more.", "A member is gone,",
                    "A plain connection between two members failed",
                ]
                .contains { line.hasPrefix("Error: ") && line.contains($0) }
            }
            #expect(isSaid, "\(lines)")
        }
    }

    @Test("A measurement across hosts uses TLS by default")
    func certificatesProtectThemUnlessSomethingElseIsAskedFor() async throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let term = CertificateTerm.range(days: 1)
        let authority = try CertificateAuthority(of: cluster, valid: term)
        for name in names {
            try authority.makeNode(
                NodeIdentity(cluster: cluster, name: name), in: "\(folder.path)/\(name)", valid: term)
        }
        let members = try start(["fabric", "--seconds", "0.3", "--json"], count: 2) { number in
            ["--credentials", "\(folder.path)/\(names[number])"]
        }
        let lines = try await finish(members).flatMap { $0 }
        #expect(lines.count { $0.hasMembers(#""fabric":"tls","size":64"#) } == 1, "\(lines)")
    }

    @Test("A member without credentials says where it looked for them")
    func missingCredentialsErrorHasThePath() async throws {
        let member = try start(["fabric"], count: 1)[0]
        let (status, lines) = try await member.finish(within: processTimeout)
        #expect(status != .code(0) && lines.joined().contains("/etc/lockstep/\(cluster)/a"), "\(lines)")
    }

    // MARK: - Parts

    /// Members a, b and so on, of which the first listens at the seed.
    private func start(
        _ arguments: [String], count: Int = 3, _ own: (Int) -> [String] = { _ in [] }
    ) throws -> [ChildProcess] {
        let seed = "\(randomLoopbackHost()):7400"
        return try (0..<count).map { number in
            let place = ["--seed", seed, "--listen", number == 0 ? seed : "127.0.0.1:0", "--name", names[number]]
            return try CommandRun.start(
                ["perf"] + arguments + ["--cluster", cluster] + place + own(number))
        }
    }

    /// Waits until a member has a group.
    private func waitForGroup(_ group: String, of member: String) async throws {
        while true {
            let lines = try await CommandRun("status", "--cluster", cluster, "--json").lines
            let isThere = lines.contains {
                $0.contains("\"node\":\"\(member)\",") && $0.contains("\"name\":\"\(group)\",\"poller\":")
            }
            if isThere { return }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    /// The lines of each.
    private func finish(_ members: [ChildProcess]) async throws -> [[String]] {
        var lines: [[String]] = []
        for member in members {
            let (status, text) = try await member.finish(within: processTimeout)
            #expect(status == .code(0), "\(text)")
            lines.append(text)
        }
        return lines
    }
}
