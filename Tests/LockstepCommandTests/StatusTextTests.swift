import Testing

@testable import Lockstep
@testable import LockstepCommand

@Suite("The text of a status")
struct StatusTextTests {
    private let group = NodeStatus.Group(
        id: "journal", schema: ActorSchema(type: "Journal", methods: []),
        status: GroupStatus(
            group: "journal", isActive: true, poller: 0, missing: [],
            placement: .init(
                name: "all", replicas: ["a"], restoring: ["b"], spares: [], suspension: nil, warnings: []),
            transfer: nil, level: 1, updates: 0, stateHash: 0, timers: 0, outbox: 0,
            slow: [.init(name: "b", positions: 1, duration: .microseconds(36_184))], divergence: nil, storage: nil))

    @Test("The status text shows a group as restoring on a member that waits for its state")
    func restoring() {
        #expect(group.text(on: "a").contains("Journal, active"))
        #expect(group.text(on: "b").contains("Journal, restoring"))
    }

    @Test("The status text gives a member's lag in milliseconds")
    func lag() { #expect(group.text(on: "a").contains("b has been behind the others for 36 ms")) }
}
