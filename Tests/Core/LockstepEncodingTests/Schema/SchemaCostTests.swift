@_spi(Services) import Lockstep
import LockstepCoreTesting
import Synchronization
import Testing

/// An argument that no test passes, so that only the building of a schema decodes it.
private struct Probe: Codable {
    static let decodings = Atomic(0)

    init(from decoder: any Decoder) { Self.decodings.add(1, ordering: .relaxed) }
}

private enum Probed {
    @Replicated distributed actor Inbox { distributed func take(_ probe: Probe) {} }
}

@Suite(.timeLimit(.minutes(2)))
struct SchemaCostTests {
    @Test("Further groups and callbacks of an actor do not describe its types again")
    func describedOnce() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await cluster.host("first") { Probed.Inbox(actorSystem: $0) }
            let first = Probe.decodings.load(ordering: .relaxed)
            _ = try await cluster.host("second") { Probed.Inbox(actorSystem: $0) }
            _ = try Callback<Probe>(Probed.Inbox.self, in: "second", method: "take(_:)")
            let later = Probe.decodings.load(ordering: .relaxed) - first
            #expect(first > 0)
            #expect(later == 0)
        }
    }
}
