import Lockstep
import LockstepConsole
import LockstepCoordination
import LockstepProcessCluster

/// One member's part of `lockstep-perf coordination`.
struct CoordinationBench {
    typealias Figures = SteppedMembers.Figures

    /// The number of locks that all clients hold together.
    private static let heldLocks = 10_000
    /// The limit of clients that connect at once, since each must authenticate within seconds.
    private static let connectingMax = 16
    /// Barriers are counted, so that all members agree on the last.
    private static let barriersPerSecond = 1000.0
    private static let warmUpSeconds = 0.2

    private let node: Node
    private let coordination: Coordination
    /// The client that makes the calls; nil if the member makes them.
    private let client: Client?
    private let members: Int
    private let clients: Int
    private let seconds: Double
    /// The clients that hold many locks. Closing a client's session would release its locks.
    private var holders: [Client] = []

    init(_ node: Node, asClient: Bool, members: Int, clients: Int, seconds: Double) async throws {
        self.node = node
        self.members = members
        self.clients = clients
        self.seconds = seconds
        let own = try await node.coordination(Coordination.Options())
        try await own.barrier("hosted", parties: members).wait()
        let client = asClient ? try await Self.connect(to: node) : nil
        self.client = client
        coordination = try await client?.coordination(through: .named(node.configuration.name)) ?? own
    }

    mutating func perform(_ step: CoordinationStep) async throws -> Figures {
        let election = coordination.election("office")
        let name = node.configuration.name
        switch step {
        case .acquireAlone:
            _ = try await acquireAlone(for: Self.warmUpSeconds)
            return try await acquireAlone(for: seconds)
        case .holdMany:
            holders = try await holdMany()
            return [:]
        case .takeTurnsAtLock:
            let lock = coordination.lock("wanted")
            return try await takeTurns { try await lock.acquire() }
        case .passBarriers:
            return try await passBarriers()
        case .takeTurnsAsLeader:
            return try await takeTurns { try await election.campaign(as: name) }
        case .becomeLeader:
            _ = try await election.campaign(as: name)
            return [:]
        case .succeedLeader:
            // The parent kills the leader after this answer, and then waits for a second one.
            try SteppedMembers.say([:])
            let hold = try await election.campaign(as: name)
            let electedAt = UInt64(now())
            // The first survivor is elected, and then hands over to the next.
            await hold.release()
            return ["elected": electedAt]
        }
    }

    private static func connect(to node: Node) async throws -> Client {
        var configuration = ClientConfiguration(cluster: node.configuration.cluster)
        configuration.key = node.configuration.key
        configuration.seeds = node.configuration.seeds
        configuration.security = .plaintext
        return try await Client.connect(configuration)
    }

    private static func percentiles(of times: LatencyHistogram, named name: String) -> Figures {
        ["\(name)-p50": times.percentile(0.5), "\(name)-p99": times.percentile(0.99), "\(name)-max": times.max]
    }

    // MARK: - An uncontended lock

    /// Returns the times to acquire a lock, and the times to acquire and release it.
    private func acquireAlone(for seconds: Double) async throws -> Figures {
        var acquired = LatencyHistogram()
        var released = LatencyHistogram()
        let all = Stopwatch()
        repeat {
            let turn = Stopwatch()
            let hold = try await coordination.lock("alone-\(acquired.count)").acquire()
            acquired.record(turn.nanoseconds)
            await hold.release()
            released.record(turn.nanoseconds)
        } while all.seconds < seconds
        return Self.percentiles(of: acquired, named: "acquired")
            .merging(Self.percentiles(of: released, named: "released")) { first, _ in first }
    }

    /// Connects this process's share of the clients, and lets them take their locks.
    private func holdMany() async throws -> [Client] {
        let step = members * Self.connectingMax
        return try await withThrowingTaskGroup(of: [Client].self) { group in
            for first in stride(from: node.membership.view.rank, to: step, by: members) {
                group.addTask { [self] in
                    var holders: [Client] = []
                    for client in stride(from: first, to: clients, by: step) { holders.append(try await hold(client)) }
                    return holders
                }
            }
            return try await group.reduce(into: []) { $0 += $1 }
        }
    }

    /// Returns a client of this member that has taken its share of the locks.
    private func hold(_ number: Int) async throws -> Client {
        let client = try await Self.connect(to: node)
        let coordination = try await client.coordination(through: .named(node.configuration.name))
        for lock in stride(from: number, to: Self.heldLocks, by: clients) {
            _ = try await coordination.lock("held-\(lock)").acquire()
        }
        return client
    }

    // MARK: - Contention

    /// Acquires and releases one hold repeatedly, in contention with all other members.
    private func takeTurns(_ acquire: () async throws -> Hold) async throws -> Figures {
        try await coordination.barrier("start", parties: members).wait()
        let all = Stopwatch()
        var turns: UInt64 = 0
        var last = FencingToken(value: 0)
        while all.seconds < seconds {
            let hold = try await acquire()
            guard hold.token > last else { throw ProgramFailure("The token \(hold.token) came after \(last).") }
            last = hold.token
            turns += 1
            await hold.release()
        }
        return ["turns": turns, "nanoseconds": all.nanoseconds]
    }

    private func passBarriers() async throws -> Figures {
        let barrier = try coordination.barrier("step", parties: members)
        let count = max(1, Int(seconds * Self.barriersPerSecond))
        // The first barriers only warm up.
        for _ in 0..<count / 10 { try await barrier.wait() }
        var times = LatencyHistogram()
        for _ in 0..<count {
            let turn = Stopwatch()
            try await barrier.wait()
            times.record(turn.nanoseconds)
        }
        return Self.percentiles(of: times, named: "passed")
    }
}
