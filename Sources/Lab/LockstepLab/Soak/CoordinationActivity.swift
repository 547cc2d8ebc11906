import CLockstep
import Glibc
import Lockstep
import LockstepCoordination
import LockstepProcessCluster
import Synchronization

/// One member's clients of the coordination primitives, a few for each kind. Their calls and answers are reported as
/// they happen.
final class CoordinationActivity: MemberActivity {
    private let coordination: Coordination
    private let jobs: WorkQueue<UInt64>
    private let values: SharedMap<UInt64>
    private let news: Coordination.Topic<UInt64>
    private let isOver = Atomic<Bool>(false)
    private let clientsEver = Atomic<UInt64>(0)
    /// The value that ends the listeners.
    private let lastMessage = Atomic<UInt64>(0)
    /// The time to drain the queue: longer than a silent member keeps its holds.
    private let drainTime: Duration

    /// Clients of one member, for each part.
    private static let clients = 2
    /// The length of a round, in nanoseconds.
    private static let round: Int64 = 250_000_000
    private static let keysOfRound: UInt64 = 3
    /// The limit on waiting for other parties, which may be in the next round.
    private static let timeout = Duration.milliseconds(300)

    init(_ coordination: Coordination, of node: Node) {
        self.coordination = coordination
        // An item that is given back is available again at once, any number of times.
        let retries = RetryPolicy(attemptsMax: .max, pause: .milliseconds(1), pauseMax: .milliseconds(1))
        jobs = coordination.queue("jobs", of: UInt64.self, retries: retries)
        values = coordination.map("values", of: UInt64.self)
        news = coordination.topic("news", of: UInt64.self)
        drainTime = node.configuration.failureTimeout * 10
    }

    /// Calls until ``stop()``, or until this member is out.
    func run() async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for part in CoordinationCall.Part.allCases {
                for _ in 0..<Self.clients {
                    let client = newClient()
                    group.addTask { try await self.run(client, on: part) }
                }
            }
            try await group.waitForAll()
        }
    }

    /// Stops the clients once their current calls finish.
    func stop() { isOver.store(true, ordering: .relaxed) }

    private func newClient() -> CoordinationCaller {
        CoordinationCaller(id: clientsEver.add(1, ordering: .relaxed).newValue)
    }

    private func run(_ client: CoordinationCaller, on part: CoordinationCall.Part) async throws {
        while !isOver.load(ordering: .relaxed) {
            if try await ending(of: { try await use(part, client) }) == .out { return }
            try await Task.sleep(for: .milliseconds(Int.random(in: 0...16)))
        }
    }

    private enum Ending {
        case good, timedOut, out
        /// The call had no effect, or its outcome is unknown; it may be retried.
        case passing
    }

    /// Runs `body` and classifies its outcome.
    private func ending(of body: () async throws -> Void) async throws -> Ending {
        do {
            try await body()
            return .good
        } catch let error as LockstepError where error.code == .excluded || error.code == .notMember {
            return .out
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            return .passing
        } catch let error as LockstepError where error.code == .timedOut {
            return .timedOut
        } catch let error as LockstepError where error.isTransient && !error.isUnavailable {
            return .passing
        }
    }

    private func use(_ part: CoordinationCall.Part, _ client: CoordinationCaller) async throws {
        // Checking a history twice as long takes more than twice the time, so every round has its own primitives.
        let round = UInt64(lockstep_monotonic_ns() / Self.round)
        switch part {
        case .lock: try await hold(part, round, client) { try await $0.lock("\(round)").acquire() }
        case .office:
            try await hold(part, round, client) { try await $0.election("\(round)").campaign(as: "\(getpid())") }
        case .semaphore: try await share(round, client)
        case .readWriteLock: try await readOrWrite(round, client)
        case .barrier: try await meet(round, client)
        case .doubleBarrier: try await workTogether(round, client)
        case .latch: try await countOrWait(round, client)
        case .counter: try await add(round, client)
        case .register: try await getOrPut(round, client)
        case .map: try await getOrPutKey(round * Self.keysOfRound + .random(in: 0..<Self.keysOfRound), client)
        case .queue: try await offerOrTake(client)
        case .topic: try await publish(client.unique(), client)
        }
    }

    /// Continues at once or yields the thread to another task, at random.
    private static func linger() async {
        if Bool.random() { await Task.yield() }
    }

    // MARK: - Locks

    private func hold(
        _ part: CoordinationCall.Part, _ round: UInt64, permits: Int = 1, _ client: CoordinationCaller,
        _ acquire: (Coordination) async throws -> Hold
    ) async throws {
        let asked = client.begin(CoordinationCall(part: part, action: .acquire, name: round, argument: UInt64(permits)))
        let hold = try await acquire(coordination)
        client.end(asked, CoordinationAnswer(output: hold.token.value))
        await Self.linger()
        let done = client.begin(CoordinationCall(part: part, action: .release, name: round))
        await hold.release()
        client.end(done)
    }

    private func share(_ round: UInt64, _ client: CoordinationCaller) async throws {
        let permits = Int.random(in: 1...CoordinationCall.permits)
        try await hold(.semaphore, round, permits: permits, client) {
            try await $0.semaphore("\(round)", permits: CoordinationCall.permits).acquire(permits)
        }
    }

    private func readOrWrite(_ round: UInt64, _ client: CoordinationCaller) async throws {
        let lock = coordination.readWriteLock("\(round)")
        let isWriter = Int.random(in: 1...3) == 1
        let permits = isWriter ? CoordinationCall.permitsOfWriter : 1
        let asked = client.begin(
            CoordinationCall(part: .readWriteLock, action: .acquire, name: round, argument: UInt64(permits)))
        let inside: @Sendable (FencingToken) async -> UInt64 = { token in
            client.end(asked, CoordinationAnswer(output: token.value))
            await Self.linger()
            return client.begin(CoordinationCall(part: .readWriteLock, action: .release, name: round))
        }
        client.end(try await isWriter ? lock.withWriteLock(inside) : lock.withReadLock(inside))
    }

    // MARK: - Meetings

    private func meet(_ round: UInt64, _ client: CoordinationCaller) async throws {
        let barrier = try coordination.barrier(
            "\(round)", parties: CoordinationCall.parties, departure: round % 2 == 0 ? .breaks : .isForgotten)
        try await client.tell(CoordinationCall(part: .barrier, action: .arrive, name: round)) {
            do {
                return CoordinationAnswer(output: try await barrier.wait(timeout: Self.timeout))
            } catch let error as LockstepError where error.code == .broken {
                // This error proves that the party was not released.
                return CoordinationAnswer()
            }
        }
    }

    private func workTogether(_ round: UInt64, _ client: CoordinationCaller) async throws {
        let barrier = try coordination.doubleBarrier("\(round)", parties: CoordinationCall.parties)
        let asked = client.begin(CoordinationCall(part: .doubleBarrier, action: .arrive, name: round))
        let done = try await barrier.run(timeout: Self.timeout) {
            client.end(asked)
            await Self.linger()
            return client.begin(CoordinationCall(part: .doubleBarrier, action: .end, name: round))
        }
        client.end(done)
    }

    private func countOrWait(_ round: UInt64, _ client: CoordinationCaller) async throws {
        let latch = try coordination.countdownLatch("\(round)", count: CoordinationCall.steps)
        if Int.random(in: 1...4) > 1 {
            try await client.tell(CoordinationCall(part: .latch, action: .countDown, name: round)) {
                CoordinationAnswer(output: UInt64(try await latch.countDown()))
            }
        } else {
            try await client.tell(CoordinationCall(part: .latch, action: .wait, name: round)) {
                try await latch.wait(timeout: Self.timeout)
                return CoordinationAnswer()
            }
        }
    }

    // MARK: - Values

    private func add(_ round: UInt64, _ client: CoordinationCaller) async throws {
        try await client.tell(CoordinationCall(part: .counter, action: .add, name: round)) {
            CoordinationAnswer(output: UInt64(try await coordination.counter("\(round)").add(1)))
        }
    }

    private func getOrPut(_ round: UInt64, _ client: CoordinationCaller) async throws {
        let register = coordination.register("\(round)", of: UInt64.self)
        try await getOrPut(.register, round, 0, client) {
            try await register.get()
        } _: {
            try await register.set($0)
        } _: {
            try await register.set($0, replacing: $1)
        }
    }

    private func getOrPutKey(_ key: UInt64, _ client: CoordinationCaller) async throws {
        try await getOrPut(.map, 0, key, client) {
            try await values.get("\(key)")
        } _: {
            try await values.set($0, for: "\(key)")
        } _: {
            try await values.set($0, for: "\(key)", replacing: $1)
        }
    }

    /// Reads a value, and may replace it.
    private func getOrPut(
        _ part: CoordinationCall.Part, _ name: UInt64, _ key: UInt64, _ client: CoordinationCaller,
        _ get: () async throws -> Versioned<UInt64>?, _ put: (UInt64) async throws -> UInt64,
        _ replace: (UInt64, UInt64) async throws -> UInt64?
    ) async throws {
        let version = try await client.tell(CoordinationCall(part: part, action: .get, name: name, argument: key)) {
            let found = try await get()
            return CoordinationAnswer(output: found?.value ?? 0, version: found?.version ?? 0)
        }.version
        let choice = Int.random(in: 1...4)
        guard choice > 1 else { return }
        let value = client.unique()
        let replaces = choice > 2
        let call = CoordinationCall(
            part: part, action: replaces ? .replace : .put, name: name, argument: key, value: value,
            version: replaces ? version : 0)
        try await client.tell(call) {
            CoordinationAnswer(output: try await replaces ? replace(value, version) ?? 0 : put(value))
        }
    }

    // MARK: - Queues

    private func offerOrTake(_ client: CoordinationCaller) async throws {
        guard Bool.random() else { return try await take(client, within: Self.timeout, mayFail: true) }
        let item = client.unique()
        try await client.tell(CoordinationCall(part: .queue, action: .offer, name: 0, argument: item)) {
            try await jobs.add(item)
            return CoordinationAnswer()
        }
    }

    private struct Failure: Error {
        let call: UInt64
    }

    /// Takes an item, and finishes it or gives it back.
    private func take(_ client: CoordinationCaller, within time: Duration, mayFail: Bool) async throws {
        let asked = client.begin(CoordinationCall(part: .queue, action: .take, name: 0))
        do {
            let done = try await jobs.withNext(timeout: time) { item in
                client.end(asked, CoordinationAnswer(output: item))
                await Self.linger()
                let fails = mayFail && Int.random(in: 1...5) == 1
                let call = client.begin(
                    CoordinationCall(part: .queue, action: fails ? .giveBack : .finish, name: 0, argument: item))
                guard !fails else { throw Failure(call: call) }
                return call
            }
            client.end(done)
        } catch let failure as Failure {
            client.end(failure.call)
        }
    }

    // MARK: - News

    private func publish(_ message: UInt64, _ client: CoordinationCaller) async throws {
        try await client.tell(CoordinationCall(part: .topic, action: .publish, name: 0, value: message)) {
            try await news.publish(message)
            return CoordinationAnswer()
        }
    }

    /// Records published messages and stored values until the last one, or until this member is excluded.
    func listen() async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { _ = try await self.ending(of: self.hearNews) }
            group.addTask { _ = try await self.ending(of: self.hearValues) }
            try await group.waitForAll()
        }
    }

    private func hearNews() async throws {
        let client = newClient()
        var messages = news.messages.makeAsyncIterator()
        while true {
            let number = client.begin(CoordinationCall(part: .topic, action: .hear, name: 0))
            // After a gap, another call begins.
            while case .message(let message) = try await messages.next() {
                client.end(number, CoordinationAnswer(output: message))
                if message == lastMessage.load(ordering: .relaxed) { return }
            }
        }
    }

    private func hearValues() async throws {
        let client = newClient()
        var number: UInt64?
        for try await event in values.watch() {
            switch event {
            case .set(_, let value):
                if let number { client.end(number, CoordinationAnswer(output: value.value, version: value.version)) }
                if value.value == lastMessage.load(ordering: .relaxed) { return }
            case .all, .removed:
                number = client.begin(CoordinationCall(part: .map, action: .hear, name: 0))
            }
        }
    }

    // MARK: - The end

    /// Drains the queue, and sends listeners the last message and value. All other clients must have stopped.
    func conclude() async throws {
        let client = newClient()
        drain: while true {
            switch try await ending(of: { try await take(client, within: drainTime, mayFail: false) }) {
            case .good, .passing: continue
            case .timedOut: break drain
            case .out: return
            }
        }
        while try await ending(of: { try await sayLast(client) }) == .passing {}
    }

    private func sayLast(_ client: CoordinationCaller) async throws {
        let last = client.unique()
        lastMessage.store(last, ordering: .relaxed)
        try await publish(last, client)
        try await client.tell(CoordinationCall(part: .map, action: .put, name: 0, value: last)) {
            CoordinationAnswer(output: try await values.set(last, for: "0"))
        }
    }
}
