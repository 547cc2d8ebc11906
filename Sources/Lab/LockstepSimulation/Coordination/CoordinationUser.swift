import Lockstep
import LockstepCoordination

/// One task: it does one activity after the other until the faults are over, and then a last one.
struct CoordinationUser: Sendable {
    private let party: CoordinationParty
    private let name: String
    private var workload: CoordinationWorkload { party.workload }
    private var coordination: Coordination { party.coordination }
    private var now: Int64 { workload.now }

    init(_ party: CoordinationParty, _ number: Int) {
        name = "\(party.name)/\(number)"
        self.party = party
    }

    /// Runs the activities. Returns false if the process is no longer in the cluster.
    func run() async -> Bool {
        do {
            while !workload.isClosing {
                try await workload.sleep(pick(1...workload.scenario.longestPause))
                try await attempt {
                    try await run(workload.scenario.activities[pick(0...workload.scenario.activities.count - 1)])
                }
            }
            try await finish()
            return true
        } catch {
            return false
        }
    }

    /// Checks that everything other users held or gave up can be acquired, and that finally nothing is held or awaited.
    private func finish() async throws {
        var hasLocked = false
        while !hasLocked {
            try await attempt {
                try await lock("1", within: nil)
                hasLocked = true
            }
        }
        var isIdle = false
        while !isIdle {
            try await attempt {
                for key in 1...workload.scenario.keyCount {
                    while try await queue("\(key)").count > 0 { try await take(from: "\(key)") }
                }
                for key in 1...workload.scenario.keyCount {
                    let began = now
                    let count = try await coordination.counter("\(key)").value
                    workload.values.noteCount(of: "\(key)", count, from: began, to: now)
                }
                isIdle = try await coordination.isIdle
            }
            try await workload.sleep(500)
        }
    }

    /// Runs `body`, which may fail. Throws only if every later call would fail as well.
    private func attempt(_ body: () async throws -> Void) async throws {
        do {
            try await body()
        } catch let error as LockstepError where Self.ends.contains(error.code) {
            throw error
        } catch {
            note("is told: \(error)")
            try await workload.sleep(100)
        }
        if party.hasEnded { throw CancellationError() }
    }

    private static let ends: Set<LockstepError.Code> = [.excluded, .notMember, .sessionExpired, .clientClosed]

    private func note(_ text: @autoclosure () -> String) { workload.world.trace.note(at: now, "\(name) \(text())") }

    private func pick(_ range: ClosedRange<Int>) -> Int { workload.world.random.pick(range) }

    private func drawTimeout(_ range: ClosedRange<Int>) -> Duration {
        .nanoseconds(ClusterWorld.stamp(Int64(pick(range))))
    }

    private func run(_ activity: CoordinationScenario.Activity) async throws {
        let key = "\(pick(1...workload.scenario.keyCount))"
        note("begins with \(activity) \(key)")
        defer { note("ends") }
        switch activity {
        case .lock: try await lock(key, within: drawTimeout(500...20_000))
        case .readWrite: try await readOrWrite(key)
        case .semaphore: try await takePermits(key)
        case .election: try await lead(key)
        case .barrier: try await meet(key)
        case .doubleBarrier: try await workTogether(key)
        case .latch: pick(1...2) == 1 ? try await countDown(key) : try await waitForLatch(key)
        case .queue: pick(1...2) == 1 ? try await offer(key) : try await take(from: key)
        case .counter: try await add(key)
        case .register:
            let register = coordination.register(key, of: UInt64.self)
            try await access("register/\(key)") {
                try await register.get()
            } put: {
                try await register.set($0)
            } replace: {
                try await register.set($0, replacing: $1)
            }
        case .map:
            let map = coordination.map(key, of: UInt64.self)
            let entry = "\(pick(1...3))"
            try await access("map/\(key)/\(entry)") {
                try await map.get(entry)
            } put: {
                try await map.set($0, for: entry)
            } replace: {
                try await map.set($0, for: entry, replacing: $1)
            }
        case .topic: try await coordination.topic(key, of: UInt64.self).publish(workload.items.nextMessage())
        }
    }

    // MARK: - Holds

    /// Acquires a hold through `call`, which runs its body once the hold is granted.
    private func hold(
        _ key: String, capacity: Int = 1, weight: Int = 1,
        _ call: (@escaping @Sendable (FencingToken?) async throws -> Void) async throws -> Void
    ) async throws {
        let hold = CoordinationHold(key, capacity: capacity, weight: weight, of: party, asked: now)
        do {
            try await call { [self] token in try await keep(hold, token) }
            workload.holds.noteReleased(hold, at: now)
        } catch {
            workload.holds.noteLost(hold, at: now)
            throw error
        }
    }

    /// Keeps a hold for a while.
    private func keep(_ hold: CoordinationHold, _ token: FencingToken?) async throws {
        let token = token.map { workload.injectedBug == .sameToken ? $0.value >> 3 : $0.value }
        note("has \(hold.key)\(token.map { ", token \($0)" } ?? "")")
        workload.check { try workload.holds.begin(hold, token: token, at: now) }
        defer { hold.endedAt = hold.endedAt ?? now }
        // Some holds last longer than the others wait for a silent member.
        let longest = pick(1...6) == 1 ? 40_000 : 2 * workload.scenario.longestPause
        try await workload.sleep(pick(10...(workload.isClosing ? 100 : longest)))
    }

    private func lock(_ key: String, within timeout: Duration?) async throws {
        let lock = coordination.lock(key)
        try await hold("lock/\(key)") { body in
            switch workload.injectedBug {
            case .twoHolders:
                try await coordination.semaphore("lock/\(key)", permits: 2)
                    .withPermits(timeout: timeout) { try await body(nil) }
            case .kept where !workload.isClosing: try await body(try await lock.acquire(timeout: timeout).token)
            default: try await lock.withLock(timeout: timeout, body)
            }
        }
    }

    private func readOrWrite(_ key: String) async throws {
        let lock = coordination.readWriteLock(key)
        let timeout = drawTimeout(500...20_000)
        let all = 1 << 30
        if pick(1...3) == 1 {
            try await hold("readWriteLock/\(key)", capacity: all, weight: all) {
                try await lock.withWriteLock(timeout: timeout, $0)
            }
        } else {
            try await hold("readWriteLock/\(key)", capacity: all) { try await lock.withReadLock(timeout: timeout, $0) }
        }
    }

    private func takePermits(_ key: String) async throws {
        let permits = 3
        let count = pick(1...3)
        let semaphore = try coordination.semaphore(key, permits: permits)
        let timeout = drawTimeout(500...20_000)
        try await hold("semaphore/\(key)", capacity: permits, weight: count) { body in
            try await semaphore.withPermits(count, timeout: timeout) { try await body(nil) }
        }
    }

    private func lead(_ key: String) async throws {
        let election = coordination.election(key)
        let timeout = drawTimeout(500...20_000)
        try await hold("election/\(key)") { try await election.whileLeader(as: name, timeout: timeout, $0) }
    }

    // MARK: - Meetings

    private func meet(_ key: String) async throws {
        let scenario = workload.scenario
        let barrier = try coordination.barrier(
            key, parties: scenario.parties, departure: scenario.breaks ? .breaks : .isForgotten)
        let visit = workload.meetings.begin(key, party, at: now)
        do {
            let generation = try await barrier.wait(timeout: drawTimeout(1_000...30_000))
            guard workload.injectedBug != .partOfAll || !workload.world.random.oneIn(3) else { return }
            workload.meetings.noteReleased(visit, in: generation, at: now)
        } catch {
            workload.meetings.noteFailed(visit, at: now)
            throw error
        }
    }

    private func workTogether(_ key: String) async throws {
        let barrier = try coordination.doubleBarrier(key, parties: workload.scenario.parties)
        let visit = workload.meetings.begin(key, party, at: now, isDouble: true)
        do {
            try await barrier.run(timeout: drawTimeout(1_000...30_000)) { [self] in
                workload.check { try workload.meetings.noteWork(visit, key, at: now) }
                defer { workload.meetings.noteWorked(visit, at: now) }
                try await workload.sleep(pick(10...workload.scenario.longestPause))
            }
            workload.check { try workload.meetings.noteLeft(visit, key) }
        } catch {
            workload.meetings.noteFailed(visit, at: now)
            throw error
        }
    }

    private func countDown(_ key: String) async throws {
        let steps = 1 << 20
        workload.meetings.noteCounting(key)
        let left = try await coordination.countdownLatch(key, count: steps).countDown()
        workload.check { try workload.meetings.noteCounted(key, steps - left) }
    }

    private func waitForLatch(_ key: String) async throws {
        let count = pick(1...4)
        try await coordination.countdownLatch(key, count: count).wait(timeout: drawTimeout(1_000...30_000))
        workload.check { try workload.meetings.notePassed(key, count: count) }
    }

    // MARK: - Queues

    private func queue(_ key: String) -> WorkQueue<UInt64> {
        let retries = RetryPolicy(attemptsMax: .max, pause: .milliseconds(50), pauseMax: .milliseconds(500))
        return coordination.queue(key, of: UInt64.self, retries: retries)
    }

    /// Adds two items, because few runs use queues, and an empty queue tests little.
    private func offer(_ key: String) async throws {
        for _ in 0..<2 {
            let item = workload.items.offer(key)
            try await queue(key).add(item)
            workload.items.noteOffered(item)
        }
    }

    private func take(from key: String) async throws {
        let began = now
        let item = try await queue(key).withNext(timeout: drawTimeout(500...10_000)) { [self] item in
            workload.check { try workload.items.noteTaken(item, from: began) }
            try await hold("item \(item)") { try await $0(nil) }
            if !workload.isClosing, pick(1...6) == 1 { throw Undone() }
            if workload.injectedBug != .earlyFinish { workload.items.noteFinishing(item) }
            return item
        }
        workload.items.noteFinished(item, at: now)
    }

    /// An item that is handed back.
    private struct Undone: Error {}

    // MARK: - Values

    private func add(_ key: String) async throws {
        let operation = workload.values.beginAdding(to: key, at: now)
        workload.values.end(operation, try await coordination.counter(key).add(), at: now)
    }

    private func access(
        _ name: String, get: () async throws -> Versioned<UInt64>?, put: (UInt64) async throws -> UInt64,
        replace: (UInt64, UInt64) async throws -> UInt64?
    ) async throws {
        let values = workload.values
        let began = now
        switch pick(1...6) {
        case 1...3: values.noteRead(name, try await get(), from: began, to: now)
        case 4:
            let (value, operation) = values.beginPutting(name, replacing: nil, at: now)
            values.end(operation, version: try await put(value), at: now)
        default:
            let version = values.versionSeen(name)
            let (value, operation) = values.beginPutting(name, replacing: version, at: now)
            values.end(operation, version: try await replace(value, version), at: now)
        }
    }
}
