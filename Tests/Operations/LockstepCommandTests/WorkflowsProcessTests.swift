import Foundation
import LockstepProcesses
import LockstepTestSupport
import LockstepWorkflows
import Testing

@Suite("The workflows command", .timeLimit(.minutes(2)))
struct WorkflowsProcessTests {
    @Test("`workflows` lists, cancels, resumes and removes workflows")
    func manages() async throws {
        let cluster = "workflows-\(UInt64.random(in: .min ... .max))"
        let node = try await Node.join(NodeConfiguration(cluster: cluster, name: "a", expecting: 1))
        func run(_ words: String...) async throws -> CommandRun {
            try await CommandRun(["workflows"] + words + ["--cluster", cluster])
        }
        let jobs = try await node.host(Workflow<Bool, Void>("jobs")) { isRandom, steps in
            try await steps.perform(isRandom ? "\(UUID())" : "work") { _ in }
            try await steps.sleep(for: isRandom ? .zero : .seconds(3600))
        }
        for id in ["asleep", "cancelled", "random"] {
            try await jobs[id].start(id == "random")
            while case let status = try await jobs[id].status,
                id == "random" ? status.phase != .paused : status.step == nil
            {
                try await Task.sleep(for: .milliseconds(2))
            }
        }
        #expect(try await run("cancel", "jobs", "cancelled").status == .code(0))
        await #expect(throws: WorkflowError.cancelled) { try await jobs["cancelled"].result() }

        let list = try await run("list", "jobs").text
        for part in [
            "running: 1\n  asleep: ", "1 step done, waits for sleep", "paused: 1\n  random: ", "Step 1 of the journal",
            "failed: 1\n  cancelled: ",
        ] {
            #expect(list.contains(part), "\(list)")
        }
        #expect(try await run("resume", "jobs", "--all").text == "Resumed 1 paused workflow.")
        #expect(try await run("remove", "jobs", "asleep").text.contains("add --force"))
        #expect(try await run("remove", "jobs", "asleep", "--force").status == .code(0))
        #expect(try await run("cancel", "jobs", "asleep").text.contains("has no workflow \"asleep\""))
        await node.leave()
    }
}
