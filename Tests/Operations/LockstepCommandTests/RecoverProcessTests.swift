import Distributed
import Foundation
import LockstepTestSupport
import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane

@Replicated
distributed actor SurvivingCounter {
    private var count = 0

    distributed func next() -> Int {
        count += 1
        return count
    }
}

/// The built program, and the node "a" of a cluster whose node "b" is lost.
@Suite("The command that accepts a loss", .timeLimit(.minutes(2)))
final class RecoverProcessTests: Sendable {
    private let cluster = "recover-\(UInt64.random(in: .min ... .max))"
    private var root: String { "\(FileManager.default.temporaryDirectory.path)/lockstep-\(cluster)" }

    /// Runs one update on both nodes, which then crash at once.
    init() async throws {
        try await withCluster(of: 2, configure: configure) { nodes in
            _ = try await host(on: nodes[1])
            _ = try await host(on: nodes[0]).next()
            for node in nodes { node.membership.resources.pollers.log?.end(because: .hasLeft) }
            for node in nodes { await node.membership.leave(isAbrupt: true) }
        }
    }

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func configure(_ configuration: inout NodeConfiguration) {
        configuration.dataDirectory = "\(root)/\(configuration.name)"
        configuration.cluster = cluster
    }

    private func host(on node: Node) async throws -> SurvivingCounter.Handle {
        try await node.host("counter", options: GroupOptions(durability: .everyMember)) {
            SurvivingCounter(actorSystem: $0)
        }
    }

    private func withSurvivor(expecting: Int, _ body: (SurvivingCounter.Handle) async throws -> Void) async throws {
        let change: @Sendable (inout NodeConfiguration) -> Void = {
            self.configure(&$0)
            $0.expecting = expecting
        }
        try await withCluster(of: 1, configure: change) { try await body(host(on: $0[0])) }
    }

    private func recover(_ words: String..., code: Int32 = 0, says parts: String...) async throws {
        let run = try await CommandRun(["log", "recover", "\(root)/a"] + words)
        #expect(run.status == .code(code), "\(run.text)")
        for part in parts { #expect(run.text.contains(part)) }
    }

    @discardableResult
    private func status(_ words: String..., once part: String) async throws -> String {
        while true {
            let text = try await CommandRun(["status", "--cluster", cluster] + words).text
            if text.contains(part) { return text }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    @Test("`recover` changes nothing without --accept-loss; with it, a stopped node can start alone")
    func stopped() async throws {
        let manifest = URL(filePath: "\(root)/a/manifest-a")
        let before = try Data(contentsOf: manifest)
        try await recover(says: "ends with version 1 of ", "wait for b.", "two histories", "add --accept-loss")
        try await recover("--accept-loss", "--group", "other", code: 1, says: "Name one of: counter.")
        #expect(try Data(contentsOf: manifest) == before)
        try await recover("--accept-loss", says: "two histories", "The loss is accepted")
        try await withSurvivor(expecting: 2) { counter in
            let count = try await counter.next()
            #expect(count == 2)
        }
    }

    @Test("A group that waits in a running cluster goes on when the loss is accepted")
    func running() async throws {
        try await withSurvivor(expecting: 1) { counter in
            let text = try await status(once: "waits for the data directories of b")
            #expect(
                text.contains("recovering") && text.contains("held by a, b; on this disk: version 1 of "), "\(text)")
            try await status("--json", once: #""name":"counter""#)
            try await recover(says: "wait for b.", "add --accept-loss")
            try await recover("--accept-loss", says: "\"counter\" goes on")
            #expect(try await counter.next() == 2)
            try await recover("--accept-loss", says: "Nothing was changed")
        }
    }

    @Test("A joining node appears in the status, and must be stopped before a loss is accepted")
    func joining() async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { try await self.withSurvivor(expecting: 2) { _ in Issue.record("it has joined alone") } }
            defer { tasks.cancelAll() }
            try await status(once: "a is joining \(cluster): 1 of 2 nodes here (a). Durable groups wait for b:")
            try await status("--json", once: "\"joining\"")
            try await recover("--accept-loss", code: 1, says: "Stop the node \"a\"")
        }
    }
}
