import LockstepConsole
import LockstepTestSupport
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
            transfer: nil, load: nil, level: 1, updates: 0, calls: 0, entries: 0, stateHash: 0, timers: 0, outbox: 0,
            slow: [.init(name: "b", positions: 1, duration: .microseconds(36_184))], divergence: nil, storage: nil))

    @Test("The status text shows a group as restoring on a member that waits for its state")
    func restoring() {
        #expect(group.text(on: "a", hasMajority: true).contains("Journal, active"))
        #expect(group.text(on: "b", hasMajority: true).contains("Journal, restoring"))
        #expect(group.text(on: "a", hasMajority: false).contains("Journal, waits for a majority"))
    }

    @Test("The status says how many failures are tolerated, or which members are silent and what to do")
    func outage() throws {
        let members = ["a", "b"].map {
            NodeStatus.Member(
                name: $0, incarnation: 1, processID: 7, role: .member, labels: NodeLabels(), link: nil, linkReason: nil,
                isHeard: $0 == "a")
        }
        var status = NodeStatus(
            cluster: "shop", began: nil, view: 1, rank: 0, members: members, changes: [], pollers: [], rdma: nil,
            groups: [], tolerance: GroupStatus.FailureTolerance(failures: 1, limitingGroup: nil))
        #expect(status.text().contains("the cluster tolerates 1 more failure\n"))
        status.hearsMajority = false
        #expect(status.text().contains("a (process 7), b (NOT HEARD, process 7)"))
        #expect(status.text().contains("no majority is heard. Start the missing nodes or repair the network"))
    }

    @Test("The status text gives a member's lag in milliseconds")
    func lag() { #expect(group.text(on: "a", hasMajority: true).contains("b has been behind the others for 36 ms")) }
}
