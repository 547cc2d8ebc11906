import Foundation
import Glibc
import LockstepConsole
import LockstepTestSupport
import LockstepTesting
import Testing

@testable import LockstepCommand

/// The built program, and a demonstration for it to look at.
@Suite("The status command", .serialized)
struct StatusProcessTests {
    private func cluster(of demo: ChildProcess) async throws -> String {
        let line = try await demo.line(within: processTimeout) { $0.contains("by the name demo-") }
        let words = line.split { " .,".contains($0) }
        return String(try #require(words.first { $0.hasPrefix("demo-") }))
    }

    @Test("The status command shows running members and groups as text and as JSON")
    func statusShowsMembersAndGroups() async throws {
        let demo = try CommandRun.start(["demo", "--seconds", "1000", "--plain", "--members", "2"])
        let cluster = try await cluster(of: demo)
        _ = try await demo.line(within: processTimeout) { $0.contains("updates ") }

        let text = try await CommandRun("status", "--cluster", cluster)
        #expect(text.status == .code(0), "\(text.text)")
        for part in [
            "alpha in \(cluster), which began ", "s ago, view 1, rank 0", "bravo in \(cluster), which began ",
            "s ago, view 1, rank 1", "Inventory, active",
        ] {
            #expect(text.text.contains(part), "\(part) in \(text.text)")
        }
        #expect(!text.text.contains("quantity(of:)"), "\(text.text)")
        let methods = try await CommandRun("status", "--cluster", cluster, "--methods")
        #expect(methods.text.contains("query  quantity(of:): (String) -> Int"), "\(methods.text)")

        let json = try await CommandRun("status", "--cluster", cluster, "--json")
        #expect(json.status == .code(0) && json.lines.count == 2)
        for line in json.lines {
            let node = try #require(try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any])
            #expect(node["cluster"] as? String == cluster)
            #expect((node["members"] as? [Any])?.count == 2)
            let group = try #require((node["groups"] as? [[String: Any]])?.first)
            #expect(node["state"] as? String == "member")
            #expect(group["name"] is String && group["divergence"] == nil)
        }
        demo.kill()
        _ = try await demo.finish(within: processTimeout)
    }

    @Test("The status command explains why a stopped member was removed")
    func statusExplainsARemoval() async throws {
        let demo = try CommandRun.start(["demo", "--seconds", "1000", "--plain"])
        let cluster = try await cluster(of: demo)
        let line = try await demo.line(within: processTimeout) { $0.hasPrefix("Processes: ") }
        let stopped = try #require(processes(in: line).last)
        _ = try await demo.line(within: processTimeout) { $0.contains("updates ") }
        #expect(kill(stopped.process, SIGSTOP) == 0)
        var text = ""
        while !text.contains("view 2 without charlie (silent): wedged after ") {
            text = try await CommandRun("status", "--cluster", cluster).text
        }
        #expect(text.contains("alpha did not hear charlie (silent)"), "\(text)")
        demo.kill()
        _ = kill(stopped.process, SIGKILL)
        _ = try await demo.finish(within: processTimeout)
    }

    @Test("The status command fails if no node of the cluster runs on the host")
    func saysThatThereIsNoNode() async throws {
        let run = try await CommandRun("status", "--cluster", "nobody")
        #expect(run.status == .code(1))
        #expect(run.text.contains("No node of a cluster \"nobody\" runs on this host"), "\(run.text)")
    }
}
