import Lockstep
import LockstepProtocol

/// Programs that call a ``Chronicle``, and compare their results.
final class CallWorkload: Workload {
    /// The replica limit of each group.
    private let sizes: [Int]
    private let books: [CallChecker]
    private unowned let world: ClusterWorld

    init(_ world: ClusterWorld) {
        self.world = world
        sizes = world.scenario.groupSizes
        books = sizes.map { _ in CallChecker() }
    }

    var groups: [GroupID] { sizes.indices.map { GroupID("chronicle-\($0)") } }

    func begin(in world: ClusterWorld) {}

    func makeProgram(on engine: ClusterEngine) -> any Program {
        CallProgram(
            engine, zip(groups, zip(sizes, books)).map { ($0, $1.0 == .max ? .everyone : .replicas($1.0), $1.1) })
    }

    /// Gives every node calls to make after the faults.
    func heal() { for process in world.alive { process.engine.program.call(0, count: 2) } }

    var isAtRest: Bool { true }

    var summary: String { "\(counts)" }

    func finish(isAtRest: Bool) {}

    var counts: [String: Int] {
        books.reduce(into: [:]) { $0.merge($1.counts, uniquingKeysWith: +) }
    }

    func dissolve() {}
}

/// The calls of one node.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CallProgram: Program, @unchecked Sendable {
    private unowned let engine: ClusterEngine
    private var process: ClusterProcess { engine.process }
    private var callers: [Caller]
    private let options: GroupOptions
    /// The number of calls in the last answer to a local query.
    private(set) var localCount = 0
    /// True if some calls leave another state on this node than on the others, until the faults end.
    var drifts = false
    /// The page in which this node's replica may differ, after the last call that it has run.
    private(set) var driftingPage: String?
    private var isDurable: Bool { options.durability != .inMemory }
    /// The time at which each open call began, and the time until which the process was stopped, by its clock.
    private var openCalls: [UInt64: Int64] = [:]
    private var callsEver: UInt64 = 0
    private var stoppedUntil: Int64 = 0

    private typealias Call = @Sendable (Chronicle.Handle) async throws -> Void

    /// The caller of one group.
    private struct Caller {
        let group: GroupID
        let placement: ReplicaPlacement
        let book: CallChecker
        var handle: Chronicle.Handle?
        /// The calls that are made as soon as there is a handle.
        var wanted: [Call] = []
    }

    /// The time by which a call may exceed its deadline on a slow node.
    private static let lateness: Int64 = 10_000

    init(
        _ engine: ClusterEngine, _ groups: [(GroupID, ReplicaPlacement, CallChecker)],
        options: GroupOptions = GroupOptions()
    ) {
        self.engine = engine
        self.options = options
        callers = groups.map { Caller(group: $0, placement: $1, book: $2) }
    }

    func begin() {
        for place in callers.indices { engine.begin { [self] in await host(place) } }
    }

    private func host(_ place: Int) async {
        let caller = callers[place]
        var options = options
        options.build = process.world.scenario.mixesBuilds ? NovelCall.build : 0
        options.usesCanary = process.world.scenario.usesCanary
        options.savesEvidence = false
        do {
            let handle = try await engine.member.host(caller.group, placement: caller.placement, options: options) {
                [isDurable] in
                Chronicle(
                    actorSystem: $0, hasPages: isDurable, drift: { [unowned self] in drift($0) },
                    run: { [unowned self] call, isBad in
                        engine.noteUpdate()
                        if isBad { end(at: call, caller.book) }
                    })
            }
            callers[place].handle = handle
            process.note("hosts the group \(caller.group)")
            for call in callers[place].wanted { start(call, handle) }
            callers[place].wanted = []
        } catch {
            process.note("does not host the group \(caller.group): \(error)")
            // A recovery waits for every member, so a program that cannot host the group has to end.
            if isDurable { process.tell(.leave(true)) }
        }
    }

    func end() { openCalls = [:] }

    private func drift(_ page: String?) -> String? {
        driftingPage = page
        if drifts, !engine.hasEnded, !process.world.isHealed, process.world.random.oneIn(12) {
            process.note("makes its replica differ")
            driftingPage = "\(process.world.random.next())"
        }
        return driftingPage
    }

    /// Crashes the process in the middle of a call.
    private func end(at call: UInt64, _ book: CallChecker) {
        guard !engine.hasEnded else { return }
        process.note("ends at call \(call)")
        process.world.check { try book.note(call, hasEnded: process.name) }
        process.crash(after: 0, isKnown: process.world.random.oneIn(2))
        process.world.noteEnd(of: process)
    }

    func dissolve() {
        openCalls = [:]
        for place in callers.indices {
            callers[place].handle = nil
            callers[place].wanted = []
        }
    }

    func checkDeadlines() throws(Violation) {
        guard !engine.hasEnded, process.runs else { return stoppedUntil = process.now }
        guard let (call, start) = openCalls.min(by: { $0.value < $1.value }) else { return }
        let end = max(start + process.world.scenario.callTimeout, stoppedUntil) + Self.lateness
        guard process.now > end else { return }
        throw Violation(.progress, "\(process.name) waits for call \(call) of its own since \(start) ns.")
    }

    var isAtRest: Bool { callers.allSatisfy { $0.handle != nil && $0.wanted.isEmpty } && openCalls.isEmpty }

    // MARK: - Calls

    func call(_ group: Int, count: Int) {
        for _ in 0..<count {
            let isNovel = process.world.scenario.mixesBuilds && process.world.random.oneIn(8)
            want(group) { [self] handle, book in
                try await call(book) { call in
                    if isNovel { return try await handle.add(novel: NovelCall(call)) }
                    return try await call % 7 == 0
                        ? handle.add(call, padding: Chronicle.padding(of: call)) : handle.add(call)
                }
            }
        }
    }

    func callBadly(_ group: Int) {
        want(group) { [self] in try await call($1) { [handle = $0] in try await handle.fail($0) } }
    }

    /// Queries all calls that have run, sometimes on another member.
    func query(_ group: Int, _ consistency: Consistency) {
        let isLocal = consistency == .local
        let consistency = process.world.rules.contains(.query) ? consistency : .local
        let place = process.world.random.oneIn(3) ? process.world.random.pick(0...6) : nil
        want(group) { [self] handle, book in
            let members = handle.group.members
            let handle = handle.reading(consistency)
            try await ask(book, isLocal: isLocal) {
                guard let place, !isLocal, !members.isEmpty else { return try await handle.all() }
                return try await handle.on(members[place % members.count]).all()
            }
        }
    }

    private func want(
        _ group: Int, _ call: @escaping @Sendable (Chronicle.Handle, CallChecker) async throws -> Void
    ) {
        guard !engine.hasEnded else { return }
        let place = min(group, callers.count - 1)
        let book = callers[place].book
        let call: Call = { try await call($0, book) }
        if let handle = callers[place].handle { start(call, handle) } else { callers[place].wanted.append(call) }
        process.wake()
    }

    private func start(_ call: @escaping Call, _ handle: Chronicle.Handle) {
        engine.begin { [self] in
            do {
                try await call(handle)
            } catch let violation as Violation {
                process.world.report(violation)
            } catch {
                preconditionFailure("a caller must note what a call throws: \(error)")
            }
        }
    }

    private func call(_ book: CallChecker, _ run: (UInt64) async throws -> Int) async throws {
        let call = book.begin()
        let number = beginCall()
        process.note("makes call \(call)")
        do {
            let position = try await run(call)
            guard noteEnd(of: number) else { return }
            process.note("is told that call \(call) ran at position \(position)")
            try book.note(call, at: position, by: process.name)
        } catch let error as LockstepError {
            guard noteEnd(of: number) else { return }
            process.note("is told of call \(call): \(error)")
            if error.code == .outcomeUnknown {
                book.noteUnknown(call)
            } else {
                try book.noteRefused(call, by: process.name)
            }
        } catch let error as CancellationError {
            // The end of a simulation wakes a call that pauses between two attempts.
            if noteEnd(of: number) { throw error }
        }
    }

    private func ask(_ book: CallChecker, isLocal: Bool, _ query: () async throws -> [UInt64]) async throws {
        let least = isLocal ? 0 : book.latest
        let number = beginCall()
        let calls = try? await query()
        guard noteEnd(of: number) else { return }
        process.note("is answered a query from \(calls.map { "\($0.count)" } ?? "no") calls")
        guard let calls else { return }
        try book.note(calls, least: least, by: process.name)
        if isLocal { localCount = calls.count } else if isDurable { book.noteSeen(calls.count) }
    }

    private func beginCall() -> UInt64 {
        callsEver += 1
        openCalls[callsEver] = process.now
        return callsEver
    }

    /// Notes the end of a call. Returns false if the node has died, so that its program gets no answer.
    private func noteEnd(of call: UInt64) -> Bool { openCalls.removeValue(forKey: call) != nil }
}
