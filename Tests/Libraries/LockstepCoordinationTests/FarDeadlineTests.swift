import LockstepTesting
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepCoordination

@Suite("Far deadlines", .timeLimit(.minutes(2)))
struct FarDeadlineTests {
    static let durations = [Duration.seconds(64_000_000_000), .seconds(Int64.max), Duration(attoseconds: .max)]

    @Test("A sum of times stops at its bound, on the correct side", arguments: durations)
    func sums(far: Duration) {
        #expect((Timestamp.present + far).nanoseconds == .max)
        #expect((Timestamp.present + (.zero - far)).nanoseconds == .min)
        #expect(far.deadline - now() > 0)
        #expect((.zero - far).deadline - now() < 0)
        #expect(RetryPolicy(pause: far, pauseMax: .seconds(5)).pause(after: 40) == .seconds(5))
    }

    @Test("Nodes, clients, calls and waits accept a huge duration", arguments: durations)
    func settings(far: Duration) async throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let configure = { @Sendable [path = folder.path] (configuration: inout NodeConfiguration) in
            configuration.dataDirectory = "\(path)/\(configuration.name)"
            configuration.joinTimeout = far
            configuration.callTimeout = far
            configuration.stallTimeout = far
            configuration.diskTimeout = far
            configuration.leaveTimeout = far
        }
        try await withCluster(of: 2, configure: configure) { nodes in
            var options = Coordination.Options()
            options.grace = far
            options.group.durability = .everyMember
            options.group.snapshots.interval = far
            let member = try await coordinations(of: nodes, options)[0]
            try await member.store.group.wait(forMembers: 2, timeout: far)
            try await member.store.group.wait(timeout: far) { _ in true }
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            configuration.connectTimeout = far
            configuration.callTimeout = far
            let client = try await Client.connect(configuration)
            for shared in [member, try await client.coordination()] {
                try await shared.lock("door").withLock(timeout: far) { _ in }
                _ = try await shared.store.within(far).add(1, to: "x")
                let jobs = shared.queue("jobs", of: Int.self)
                try await jobs.add(1, after: far)
                #expect(await code { try await jobs.withNext(timeout: .zero - far) { _ in } } == .timedOut)
                #expect(try await jobs.count == 0)
            }
            await client.close()
        }
    }
}
