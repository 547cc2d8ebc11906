import Foundation
import Lockstep
import LockstepConsole
import LockstepTestSupport
import LockstepTesting
import Testing

@testable import LockstepDemo

@Suite(.timeLimit(.minutes(2)))
struct LogReplayProcessTests {
    /// Logs two updates, and returns the hash of the state between them.
    private func writeLog(on node: Node) async throws -> UInt64 {
        let inventory = try await node.host("inventory", options: GroupOptions(durability: .everyMember)) {
            Inventory(actorSystem: $0)
        }
        _ = try await inventory.receive(5, of: "bolt")
        let hash = try await inventory.group.stateHash()
        _ = try await inventory.ship(2, of: "bolt")
        return hash
    }

    @Test("A program that expects three nodes replays a log alone")
    func unchangedProgram() async throws {
        let cluster = "test-\(UInt64.random(in: .min ... .max))"
        let directory = "\(FileManager.default.temporaryDirectory.path)/lockstep-\(cluster)"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let node = try await Node.join(
            NodeConfiguration(cluster: cluster, name: "a", expecting: 1, dataDirectory: directory))
        let written = await Task { try await writeLog(on: node) }.result
        await node.leave()
        let hash = try written.get()
        let member =
            #"exec "$0" demo-member --cluster \#(cluster) --name a --expecting 3 --seconds 1 --callers 1 --parent $PPID"#
        let run = try await CommandRun(
            "log", "replay", directory, "--group", "inventory", "--until", "1", "--program", "sh", "-c", member,
            ExecutableFolder.path(of: "lockstep-demo"))
        #expect(run.lines == ["\(directory): version 1, state \(hash.hexadecimal)", "No difference was found."])
        #expect(run.status == .code(0))
    }

    @Test("A replay fails if the program never hosts the group")
    func neverHosted() async throws {
        let run = try await CommandRun("log", "replay", "data", "--group", "inventory", "--program", "true")
        #expect(run.text.contains("did not host \"inventory\""))
        #expect(run.status == .code(70))
    }
}
