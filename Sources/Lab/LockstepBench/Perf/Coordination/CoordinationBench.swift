import CLockstep
import Lockstep
import LockstepConsole
import LockstepCoordination
import LockstepFleet

/// One member's part of a measurement.
struct CoordinationBench {
    private static let heldLocks = 10_000
    /// The limit of clients that connect at once, since each must authenticate within seconds.
    private static let beginningMax = 16
    /// Barriers are counted, so that all members agree on the last.
    private static let barriersPerSecond = 1000.0

    private let node: Node
    private let coordination: Coordination
    /// The client that makes the calls; nil if the member makes them.
    private let client: Client?
    private let caller: CallerPlace
    private let members: Int
    private let clients: Int
    private let seconds: Double
    var figures = CoordinationFigures()

    init(_ node: Node, from caller: CallerPlace, asClient: Bool, members: Int, clients: Int, seconds: Double)
        async throws
    {
        self.node = node
        self.caller = caller
        self.members = members
        self.clients = clients
        self.seconds = seconds
        let own = try await node.coordination(Coordination.Options(on: node))
        try await own.barrier("hosted", parties: members).wait()
        let client = asClient ? try await Self.connect(to: node) : nil
        self.client = client
        coordination = try await client?.coordination(through: .named(node.configuration.name)) ?? own
        figures.rank = UInt64(node.membership.view.rank)
    }

    mutating func run(_ primitive: Primitive) async throws {
        try await meet("start")
        try await withTaskExecutorPreference(caller.executor(of: node)) {
            switch primitive {
            case .lock: try await measureLock()
            case .handover: try await measureHandover()
            case .barrier: try await measureBarrier()
            case .election: try await measureElection()
            }
        }
    }

    private static func connect(to node: Node) async throws -> Client {
        var configuration = ClientConfiguration(cluster: node.configuration.cluster)
        configuration.key = node.configuration.key
        configuration.seeds = node.configuration.seeds
        configuration.security = .plaintext
        return try await Client.connect(configuration)
    }

    private func meet(_ place: String) async throws {
        try await coordination.barrier(place, parties: members).wait()
    }

    private var deadline: Int64 { lockstep_monotonic_ns() + Int64(seconds * 1e9) }

    // MARK: - An uncontended lock

    private mutating func measureLock() async throws {
        if figures.rank == 0 {
            // The first ones only warm up.
            _ = try await acquireAlone(until: lockstep_monotonic_ns() + 200_000_000)
            (figures.turn, figures.wholeTurn) = try await acquireAlone(until: deadline)
        }
        try await meet("alone")
        guard clients > 0 else { return }
        // Clients are not members, and run where other programs do.
        let holders = try await withTaskExecutorPreference(nil) { try await holdMany() }
        try await meet("held")
        if figures.rank == 0 { (figures.crowded, _) = try await acquireAlone(until: deadline) }
        try await meet("crowded")
        // Closing a holder's session releases its locks.
        for holder in holders { await holder.close() }
    }

    private func acquireAlone(until deadline: Int64) async throws -> (turn: Percentiles, wholeTurn: Percentiles) {
        var turn = LatencyHistogram()
        var wholeTurn = LatencyHistogram()
        var number = 0
        var now = lockstep_monotonic_ns()
        while now < deadline {
            let start = now
            let hold = try await coordination.lock("alone-\(number)").acquire()
            turn.record(UInt64(lockstep_monotonic_ns() - start))
            await hold.release()
            now = lockstep_monotonic_ns()
            wholeTurn.record(UInt64(now - start))
            number += 1
        }
        return (Percentiles(turn), Percentiles(wholeTurn))
    }

    /// Connects this process's share of the clients, and lets them take their locks.
    private func holdMany() async throws -> [Client] {
        let step = members * Self.beginningMax
        let clients = clients
        return try await withThrowingTaskGroup(of: [Client].self) { group in
            for first in stride(from: Int(figures.rank), to: step, by: members) {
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

    private mutating func measureHandover() async throws {
        let lock = coordination.lock("wanted")
        try await takeTurns { try await lock.acquire() }
    }

    /// Acquires and releases one hold repeatedly, in contention with all other members.
    private mutating func takeTurns(_ acquire: () async throws -> Hold) async throws {
        let start = lockstep_monotonic_ns()
        let deadline = deadline
        var last = FencingToken(value: 0)
        while lockstep_monotonic_ns() < deadline {
            let hold = try await acquire()
            guard hold.token > last else { throw ProgramFailure("The token \(hold.token) came after \(last).") }
            last = hold.token
            figures.turns += 1
            await hold.release()
        }
        figures.nanoseconds = UInt64(lockstep_monotonic_ns() - start)
    }

    private mutating func measureBarrier() async throws {
        let barrier = try coordination.barrier("step", parties: members)
        let count = Int(seconds * Self.barriersPerSecond)
        for _ in 0..<count / 10 { try await barrier.wait() }
        var turn = LatencyHistogram()
        for _ in 0..<count {
            let start = lockstep_monotonic_ns()
            try await barrier.wait()
            turn.record(UInt64(lockstep_monotonic_ns() - start))
        }
        figures.turn = Percentiles(turn)
    }

    private mutating func measureElection() async throws {
        let election = coordination.election("office")
        let name = "\(figures.rank)"
        try await takeTurns { try await election.campaign(as: name) }
        try await meet("resigned")
        if figures.rank == 0 {
            _ = try await election.campaign(as: name)
            try await meet("elected")
            // Let the other candidates queue up before this leader dies.
            try await Task.sleep(for: .milliseconds(100))
        } else {
            try await meet("elected")
            let hold = try await election.campaign(as: name)
            // The first survivor is elected, and then hands over to the other.
            figures.elected = UInt64(lockstep_monotonic_ns())
            await hold.release()
        }
    }
}
