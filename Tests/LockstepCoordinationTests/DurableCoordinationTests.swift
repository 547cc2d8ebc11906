import Foundation
import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepCoordination

@Suite("Durable coordination", .timeLimit(.minutes(2)))
struct DurableCoordinationTests {
    @Test("After all members crash, values and items survive, locks are released, and tokens keep growing")
    func allCrash() async throws {
        let cluster = "test-\(UInt64.random(in: .min ... .max))"
        let root = "\(FileManager.default.temporaryDirectory.path)/lockstep-\(cluster)"
        defer { try? FileManager.default.removeItem(atPath: root) }
        let configure: @Sendable (inout NodeConfiguration) -> Void = {
            ($0.cluster, $0.dataDirectory) = (cluster, "\(root)/\($0.name)")
        }
        var options = Coordination.Options()
        (options.group.durability, options.grace) = (.everyMember, .seconds(4))

        let former = try await withCluster(of: 2, configure: configure) { nodes in
            let shared = try await coordinations(of: nodes, options)[0]
            _ = try await shared.map("rooms", of: Int.self).set(7, for: "hall")
            _ = try await shared.queue("jobs", of: Int.self).add(42)
            let hold = try await shared.lock("door").acquire()
            for node in nodes { node.membership.resources.pollers.log?.end(because: .hasLeft) }
            for node in nodes { await node.membership.leave(isAbrupt: true) }
            return hold.token
        }
        try await withCluster(of: 2, configure: configure) { nodes in
            let shared = try await coordinations(of: nodes, options)
            #expect(try await shared[1].map("rooms", of: Int.self).get("hall")?.value == 7)
            #expect(try await shared[1].queue("jobs", of: Int.self).withNext { $0 } == 42)
            #expect(try await shared[1].lock("door").withLock { $0 } > former)
            try await nothingIsLeft(shared)
        }
    }
}
