import LockstepCoreTesting
import LockstepProtocol
@_spi(Services) import LockstepShards

/// Programs that call a ``KeyedChronicle`` by key and resize it, while its replicas are balanced. The book outlives the cluster.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class ShardWorkload: Workload, @unchecked Sendable {
    /// The most shards. Their rings fill the memory of a simulated node.
    static let shardsMax = 4
    static let family: GroupID = "keyed"
    static let allGroups = [family] + (0..<shardsMax).map { GroupID("\(family)/\($0)") }
    /// Keys in all quarters of the slots. Those with a hash tag share a slot, which takes several parts to move.
    static let keys = ["b", "c", "d", "a", "{c}1", "{a}1", "{a}2", "{a}3"]

    let setup: ShardSetup
    let book: ShardChecker
    unowned let world: ClusterWorld
    /// True once a program has found all calls after the faults, with no slot moving or held.
    var isVerified = false
    /// The different sizes that the shards have advanced to. A move or a queue of transactions adds new sizes as long as it advances.
    fileprivate var sizes: Set<[Int]> = []
    /// For each program, a closure that lets it read a key at once.
    fileprivate var readers: [(String) -> Void] = []

    init(_ world: ClusterWorld, _ setup: ShardSetup, _ book: ShardChecker) {
        self.world = world
        self.setup = setup
        self.book = book
    }

    /// The end of all replicas does not excuse a durable group from going on.
    var groups: [GroupID] { setup.durable == nil ? Self.allGroups : [] }

    func begin(in world: ClusterWorld) { supervise() }

    func makeProgram(on engine: ClusterEngine) -> any Program { ShardProgram(engine, self) }

    /// Returns true if a process runs the second release.
    func isUpgraded(_ process: ClusterProcess) -> Bool {
        switch setup.upgrade {
        case nil: false
        case .rolling: process.record.incarnation > world.scenario.founderCount
        case .atRestart: world.scenario.firstIncarnation > 1
        }
    }

    /// Balances the replicas, and restarts the nodes of a durable cluster.
    private func supervise() {
        world.clock.schedule(after: 2_000) { [unowned self] in supervise() }
        if let process = world.alive.first(where: { $0.runs && $0.isMember }), world.random.oneIn(2) {
            process.engine.begin { [member = process.engine.member] in member.pollers.balance() }
            process.wake()
        }
        guard setup.durable != nil else { return }
        let started = Set(world.processes.values.map(\.index))
        for node in 0..<world.scenario.nodeCount where world.isHealed || started.contains(node) && world.random.oneIn(5)
        {
            world.startIfDown(node)
        }
    }

    func heal() { world.disks?.heal() }

    var isAtRest: Bool { isVerified }

    var progress: Int { sizes.count }

    var summary: String {
        book.firstMissing.map { "call \($0) has not run" } ?? "a slot is held or moving, or a shard does not answer"
    }

    func finish(isAtRest: Bool) throws { try book.finish() }

    var counts: [String: Int] { book.counts }

    func dissolve() { readers = [] }
}

/// The callers of one node.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
private final class ShardProgram: Program, @unchecked Sendable {
    private unowned let engine: ClusterEngine
    private let workload: ShardWorkload
    private var isDissolved = false
    /// The size of the waiting work that each shard of this node has last reported.
    private var waiting: [Int: Int] = [:]
    private var book: ShardChecker { workload.book }
    private var world: ClusterWorld { workload.world }
    /// False once the node has died, so that its program gets no answer.
    private var isAlive: Bool { !isDissolved && !engine.hasEnded }

    init(_ engine: ClusterEngine, _ workload: ShardWorkload) {
        self.engine = engine
        self.workload = workload
    }

    func begin() { engine.begin { [self] in await run() } }

    func end() {}

    var isAtRest: Bool { true }

    func dissolve() { isDissolved = true }

    private func run() async {
        var tuning = workload.setup.tuning
        // Without the sizes, a slow recovery would count as a stall, and so as the discovery of an injected bug.
        tuning.reportSizes = { [weak self] shard, slots, size in
            guard let self, isAlive else { return }
            // A queue also grows in a deadlock, with each attempt to verify. So only a queue that shrinks has advanced.
            let hasShrunk = size < waiting[shard, default: 0]
            waiting[shard] = size
            workload.sizes.insert(hasShrunk ? [shard, slots, size] : [shard, slots])
        }
        // An injected bug must be found by the checkers of the calls, so the invariants stay out of such a run.
        if tuning.injectedBug == nil {
            tuning.reportViolation = { [weak self] violation in
                guard let self, isAlive else { return }
                world.report(Violation(.integrity, violation.description))
            }
        }
        guard workload.isUpgraded(engine.process) else {
            return await run(KeyedChronicle.Sharded.self, tuning) { KeyedChronicle(actorSystem: $0) }
        }
        book.count("upgraded nodes")
        // The parts of a release with smaller entries end elsewhere.
        tuning.partEntries = 2
        await run(SecondRelease.KeyedChronicle.Sharded.self, tuning) { SecondRelease.KeyedChronicle(actorSystem: $0) }
    }

    private func run<Handle: ChronicleHandle>(
        _: Handle.Type, _ tuning: ShardTuning, _ make: @escaping @Sendable (LockstepSystem) -> Handle.Replica
    ) async {
        let setup = workload.setup
        let member = engine.member
        do {
            let shards = try await Shards<Handle.Replica>.host(
                ShardWorkload.family, count: setup.firstCount, on: member, setup.options, tuning, make
            ) { try await member.host($0, placement: setup.placement, options: $1, $2) }
            let handle = Handle(shards)
            workload.readers.append { [weak self] in self?.beginReading($0, handle) }
            await withDiscardingTaskGroup { tasks in
                for _ in 0..<2 { tasks.addTask { await self.call(handle) } }
            }
            while isAlive, !workload.isVerified {
                // On slow disks, one query of all keys takes longer than the callers' usual limit.
                try? await verify(handle.within(.seconds(1)))
                try await sleep(for: .milliseconds(20))
            }
        } catch {
            guard isAlive else { return }
            engine.process.note("does not host the shards: \(error)")
            if setup.durable != nil { engine.process.tell(.leave(true)) }
        }
    }

    private func call(_ handle: some ChronicleHandle) async {
        while isAlive, !world.isHealed {
            await reportingErrors {
                switch world.random.pick(0...15) {
                case _ where workload.setup.isContended: try await contend(handle)
                case 0...5: try await add(handle, count: world.random.pick(1...3))
                case 6: try await raceWithLoan(handle)
                case 7: try await setTimer(handle)
                case 8: try await leaveCalls(handle)
                case 9...12: try await read(someKeys(), handle)
                case 13: try await readAll(handle)
                default: resize(handle)
                }
            }
            guard isAlive, (try? await sleep(for: .microseconds(world.random.pick(0...30_000)))) != nil else { return }
        }
    }

    private func someKeys() -> [String] {
        world.random.draw { Array($0.shuffled(ShardWorkload.keys).prefix($0.pick([1, 1, 2, 2, 3]))) }
    }

    private func contend(_ handle: some ChronicleHandle) async throws {
        let keys = ["c", "d", "a"]
        if world.random.oneIn(2) { resize(handle) }
        // Unlike a task's call, a group's call must run.
        if let (number, _) = try await addLater(to: keys, from: ["b"], byTimer: false, handle) {
            book.noteAccepted(number)
        }
        try await add(handle, count: 1, to: ["b"] + keys)
        try await add(handle, count: 2, to: keys)
        try await read(keys, handle)
    }

    /// Begins some updates in a pipeline, and then awaits them.
    private func add(_ handle: some ChronicleHandle, count: Int, to chosen: [String]? = nil) async throws {
        var begun: [(number: UInt64, key: String, call: Call<[Int]>)] = []
        for _ in 0..<count where isAlive {
            let keys = chosen ?? someKeys()
            let number = book.begin(keys, after: begun.last?.number)
            engine.process.note("makes call \(number) for \(keys)")
            if let call = try await outcome(of: number, { try await handle.beginAdding(number, to: keys) }) {
                begun.append((number, keys[0], call))
            }
        }
        for (number, key, call) in begun {
            if let positions = try await outcome(of: number, askingAgain: handle, { try await call.value }) {
                try book.note(number, at: positions)
                // The other replicas may not have run the update yet.
                for read in workload.readers { world.clock.schedule(after: 0) { read(key) } }
            }
        }
    }

    private func beginReading(_ key: String, _ handle: some ChronicleHandle) {
        guard isAlive, engine.process.runs else { return }
        engine.begin { [self] in await reportingErrors { try await read([key], handle) } }
        engine.process.wake()
    }

    private func reportingErrors(_ step: () async throws -> Void) async {
        do {
            try await step()
        } catch let violation as Violation {
            if isAlive { world.report(violation) }
        } catch {
            if isAlive { engine.process.note("is told: \(error)") }
        }
    }

    /// Reads the first key of an update as soon as its last key shows the update. The first key's loan is then still on its way back.
    private func raceWithLoan(_ handle: some ChronicleHandle) async throws {
        let keys = ["b", "a"]
        let number = book.begin(keys)
        engine.process.note("makes call \(number) for \(keys)")
        guard let call = try await outcome(of: number, { try await handle.beginAdding(number, to: keys) }) else {
            return
        }
        for _ in 0..<16 where isAlive {
            guard try await handle.read([keys[1]])[0].contains(number) else {
                try await sleep(for: .microseconds(200))
                continue
            }
            if try await handle.read([keys[0]])[0].contains(number) { break }
            throw Violation(
                .linearizability,
                "A query sees call \(number) in \(keys[1]), and a later query misses it in \(keys[0]).")
        }
        if let positions = try await outcome(of: number, { try await call.value }) {
            try book.note(number, at: positions)
        }
    }

    /// Sets a timer, and sometimes tries to cancel it. The timer must run unless that succeeds.
    private func setTimer(_ handle: some ChronicleHandle) async throws {
        let owners = someKeys()
        guard let (number, _) = try await addLater(to: someKeys(), from: owners, byTimer: true, handle) else {
            return
        }
        let isCancelled = world.random.oneIn(2) ? try await handle.withdraw(number, of: owners) : false
        guard isAlive else { return }
        if isCancelled { try book.noteRefused(number) } else { book.noteAccepted(number) }
        book.count(isCancelled ? "cancelled timers" : "timers")
    }

    /// Lets one key leave several calls, which must run in their order. The last call has fewer keys, and so a shorter way.
    private func leaveCalls(_ handle: some ChronicleHandle) async throws {
        // In the hardest case calls queue up in one shard, and the last call leaves from another shard.
        let isHardest = world.random.oneIn(2)
        let keys = isHardest ? ["d", "c"] : someKeys()
        let owners = isHardest ? ["b", "a"] : someKeys()
        let earlier = Array(repeating: (keys, owners), count: isHardest ? 3 : 1)
        var previous: UInt64?
        for (keys, owners) in earlier + [([keys[0]], [owners[0]])] {
            guard let (number, _) = try await addLater(to: keys, from: owners, byTimer: false, after: previous, handle)
            else { return }
            book.noteAccepted(number)
            book.count("calls of groups")
            previous = number
        }
    }

    private func addLater(
        to keys: [String], from owners: [String], byTimer: Bool, after previous: UInt64? = nil,
        _ handle: some ChronicleHandle
    ) async throws -> (number: UInt64, id: EffectID)? {
        let number = book.begin(keys, after: previous)
        engine.process.note("lets \(owners) leave call \(number) for \(keys)")
        return try await outcome(of: number) {
            (number, try await handle.addLater(number, to: keys, from: owners, byTimer: byTimer))
        }
    }

    /// Checks that a watcher of a key gets the calls of the key's list, in their order.
    private func watch(_ key: String, _ handle: some ChronicleHandle) async throws {
        let calls = try await handle.read([key])[0]
        var changes = try await handle.shards.changes(of: key, after: ChangeCursor(version: 0, index: 0))
            .makeAsyncIterator()
        for call in calls where isAlive {
            guard case .change(call, _)? = try await changes.next() else {
                throw Violation(.nothingLost, "A watcher of \(key) does not get call \(call) of \(calls) next.")
            }
            book.count("watched changes")
        }
    }

    /// Returns the result of a step of an update; nil if it has failed, or if the node has died.
    ///
    /// - Parameter handle: The shards that are asked for an unknown outcome; nil to leave it unknown.
    private func outcome<Value>(
        of number: UInt64, askingAgain handle: (any ChronicleHandle)? = nil, _ step: () async throws -> Value
    ) async throws -> Value? {
        do {
            let value = try await step()
            return isAlive ? value : nil
        } catch let error as LockstepError {
            guard isAlive else { return nil }
            engine.process.note("is told of call \(number): \(error)")
            if error.code == .shardsInconsistent || error.code == .keyNotNamed {
                throw Violation(.integrity, error.message)
            }
            if error.code != .outcomeUnknown { try book.noteRefused(number) }
            if let handle, let call = error.callID { askForOutcome(of: call, numbered: number, handle) }
            return nil
        }
    }

    /// Asks for an unknown outcome until the shards have an answer, and holds them to that answer.
    private func askForOutcome(of call: CallID, numbered number: UInt64, _ handle: some ChronicleHandle) {
        Task {
            await reportingErrors {
                var outcome = CallID.Outcome.pending
                while isAlive, outcome == .pending {
                    try await sleep(for: .milliseconds(20))
                    outcome = try await handle.within(.seconds(1)).shards.outcome(of: call)
                }
                guard isAlive, !workload.isVerified else { return }
                engine.process.note("learns that call \(number) is \(outcome)")
                if outcome == .executed { book.noteAccepted(number) }
                if outcome == .notExecuted { try book.noteRefused(number) }
                book.count(outcome == .unknown ? "outcomes that stay unknown" : "outcomes that were learned")
            }
        }
    }

    private func read(_ keys: [String], _ handle: some ChronicleHandle) async throws {
        let least = book.lengths(of: keys)
        let lists = try await handle.read(keys)
        if isAlive { try book.note(lists, of: keys, least: least) }
    }

    private func readAll(_ handle: some ChronicleHandle) async throws {
        // A lent slot shows its entries as they were, so only a key with an earlier call is certain to show.
        let known = zip(ShardWorkload.keys, book.lengths(of: ShardWorkload.keys)).filter { $1 > 1 }.map(\.0)
        let keys = try await handle.keysOfAllShards()
        if isAlive { try book.note(all: keys.flatMap(\.self), known: known) }
    }

    private func resize(_ handle: some ChronicleHandle) {
        let count = world.random.pick(1...ShardWorkload.shardsMax)
        Task {
            try await handle.shards.resize(to: count)
            if isAlive { book.count("resizes") }
        }
    }

    /// Checks the shards after the faults.
    private func verify(_ handle: some ChronicleHandle) async throws {
        do {
            try await handle.shards.resize(to: handle.shards.count)
            try await read(ShardWorkload.keys, handle)
            let shards = try await handle.shards.verifiedStatuses()
            guard isAlive, shards.allSatisfy({ $0.heldSlots == 0 }), shards.reduce(0, { $0 + $1.slots }) == 16_384
            else { return }
            guard book.firstMissing == nil else { return }
            for key in someKeys() { try await watch(key, handle) }
            if isAlive { workload.isVerified = true }
        } catch let violation as Violation {
            if isAlive { world.report(violation) }
        } catch let error as LockstepError where isAlive {
            engine.process.note("cannot verify: \(error)")
            if error.code == .shardsInconsistent { world.report(Violation(.integrity, error.message)) }
        }
    }
}
