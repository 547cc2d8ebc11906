import LockstepTesting
import LockstepWorkflows
import Synchronization
import Testing

struct IsFull: Error, Codable {}
struct Declined: TerminalError {}
struct Unreachable: Error {}

/// Records each call, so that a test sees a call that has run twice.
@Replicated(key: String.self)
distributed actor Seats {
    private var calls: [String] = []

    distributed func reserve(for trip: String) throws -> Int {
        guard key != "full" else { throw IsFull() }
        calls.append("+\(trip)")
        return calls.count
    }

    distributed func release(_ trip: String) { calls.append("-\(trip)") }

    @Query distributed func history() -> [String] { calls }
}

@Replicated
distributed actor Diary {
    private var entries: [String] = []

    distributed func note(_ entry: String) { entries.append(entry) }

    distributed func begin(_ id: String) { startWorkflow(trips, id: id, 7) }

    @Query distributed func all() -> [String] { entries }
}

let trips = Workflow<Int, String>("trips")
let approval = Signal<String>("approval")

/// The actors and the workflows of one node.
struct Travel: Sendable {
    typealias Body =
        @Sendable (_ input: Int, Steps, _ seats: Seats.Sharded, _ diary: Diary.Handle) async throws -> String

    let seats: Seats.Sharded
    let diary: Diary.Handle
    let workflows: Workflows<Int, String>

    init(on node: Node, _ body: @escaping Body) async throws {
        let options = GroupOptions(durability: node.configuration.dataDirectory == nil ? .inMemory : .everyMember)
        let seats = try await node.host("seats", shards: 2, options: options) { Seats(actorSystem: $0) }
        let diary = try await node.host("diary", options: options) { Diary(actorSystem: $0) }
        workflows = try await node.host(trips, options: options) { try await body($0, $1, seats, diary) }
        self.seats = seats
        self.diary = diary
    }
}

/// Runs a test with one node, which hosts workflows with some code.
func withTravel(_ body: @escaping Travel.Body, test: (Travel, TestCluster) async throws -> Void) async throws {
    try await withTestCluster(of: 1) { cluster in
        let travel = try await cluster.setUp("travel") { try await Travel(on: $0, body) }
        try await test(travel["a"], cluster)
    }
}

extension WorkflowHandle {
    /// Returns the first status that meets a condition. The time limit of the suite ends a wait that would last for ever.
    @discardableResult
    func status(where condition: (WorkflowStatus) -> Bool) async throws -> WorkflowStatus {
        while true {
            if case let status = try await status, condition(status) { return status }
            try await Task.sleep(for: .milliseconds(2))
        }
    }
}

/// A list that the code of a workflow fills, outside the cluster.
final class Outside: Sendable {
    private let list = Mutex<[String]>([])

    var entries: [String] { list.withLock { $0 } }

    /// Adds an entry, and returns the number of entries.
    @discardableResult
    func add(_ entry: String) -> Int {
        list.withLock { list in
            list.append(entry)
            return list.count
        }
    }
}
