import LockstepTestSupport
import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine

/// Begins with another state on each member.
@Replicated
distributed actor Nameplate {
    private var name: String

    init(_ name: String, actorSystem: LockstepSystem) {
        self.name = name
        self.actorSystem = actorSystem
    }

    distributed func read() -> String { name }
}

/// The built program, and members that know each other by TCP alone.
@Suite("The members command")
struct MembersProcessTests {
    private let cluster = "members-\(UInt64.random(in: .min ... .max))"
    private let host = randomLoopbackHost()

    private func join(_ name: String) async throws -> Node {
        var configuration = NodeConfiguration(cluster: cluster, name: name, expecting: 2)
        configuration.fabric = .tcp(.plaintext)
        configuration.failureTimeout = .seconds(3)
        configuration.seeds = [7400, 7401].map { NodeAddress(host, port: $0) }
        configuration.listen = configuration.seeds[name == "a" ? 0 : 1]
        return try await Node.join(configuration)
    }

    /// Joins "a" and "b" at the same time, because each waits for the other.
    private func joinBoth() async throws -> (a: Node, b: Node) {
        async let a = join("a")
        async let b = join("b")
        return try await (a, b)
    }

    private func forget(_ words: String...) async throws -> CommandRun {
        try await CommandRun(["members", "forget", "b", "--cluster", cluster] + words)
    }

    @Test("`members` lists a member until it is drained or removed", arguments: ["drain", "remove"])
    func takesAMemberOut(command: String) async throws {
        let (a, b) = try await joinBoth()
        #expect(try await CommandRun(["members", "--cluster", cluster]).text.contains("  b  member"))
        #expect(try await CommandRun([command, "x", "--cluster", cluster]).status == .code(1))
        let run = try await CommandRun([command, "b", "--cluster", cluster])
        #expect(run.status == .code(0))
        #expect(run.text.hasPrefix("b has left \(cluster).\nThe voters of \(cluster) are \(host):7400."))
        #expect(try await !CommandRun(["members", "--cluster", cluster]).text.contains("  b  member"))
        await b.leave()
        await a.leave()
    }

    @Test("`group delete` deletes a group on all members, and refuses a name that no group has")
    func deletesAGroup() async throws {
        let (a, b) = try await joinBoth()
        _ = try await a.host("notes") { Notebook(actorSystem: $0) }
        let notes = try await b.host("notes") { Notebook(actorSystem: $0) }
        try await notes.add("first")
        #expect(try await CommandRun(["group", "delete", "note", "--cluster", cluster]).status == .code(1))
        let run = try await CommandRun(["group", "delete", "notes", "--cluster", cluster])
        #expect(run.status == .code(0), "\(run.text)")
        let error = await #expect(throws: LockstepError.self) { try await notes.add("second") }
        #expect(error?.code == .groupDeleted)
        await b.leave()
        await a.leave()
    }

    @Test("`group keep` lets a group whose replicas differ go on with the chosen replica")
    func keepsAReplica() async throws {
        let (a, b) = try await joinBoth()
        var options = GroupOptions()
        options.auditInterval = 1
        options.savesEvidence = false
        let plate = try await a.host("plate", options: options) { Nameplate("a", actorSystem: $0) }
        _ = try await b.host("plate", options: options) { Nameplate("b", actorSystem: $0) }
        let words = ["group", "keep", "plate", "--member", "b", "--cluster", cluster]
        #expect(try await CommandRun(words).status == .code(1))
        await #expect(throws: LockstepError.self) { while true { _ = try await plate.read() } }
        let run = try await CommandRun(words)
        #expect(run.status == .code(0), "\(run.text)")
        while try await plate.group.status().placement.suspension != nil { try await Task.sleep(for: .milliseconds(1)) }
        #expect(try await plate.read() == "b")
        await b.leave()
        await a.leave()
    }

    @Test("`members forget` requires --yes and removes only a silent member")
    func forgetsAMemberThatHasEnded() async throws {
        let (a, b) = try await joinBoth()
        let unasked = try await forget()
        #expect(unasked.status == .code(1) && unasked.text.contains("add --yes"), "\(unasked.text)")
        let living = try await forget("--yes")
        #expect(living.status == .code(1) && living.text.contains("\"b\" is still responding"), "\(living.text)")

        await b.membership.leave(isAbrupt: true)
        var run = try await forget("--yes")
        while run.text.contains("is still responding") { run = try await forget("--yes") }
        #expect(run.status == .code(0) && run.text == "\(cluster) goes on without b.", "\(run.text)")
        for await view in a.views where view.members.count == 1 { break }
        await a.leave()
        await b.leave()
    }
}
