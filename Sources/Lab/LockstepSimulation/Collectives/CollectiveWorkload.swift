import Lockstep
import LockstepCollectives
import LockstepCoreTesting
import Synchronization

/// Programs that make one collective operation after the other, and join their team again whenever they are out of it.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CollectiveWorkload: Workload, @unchecked Sendable {
    /// The number of steps that each participant must make after the faults.
    fileprivate static let lastSteps = 3

    fileprivate unowned let world: ClusterWorld
    fileprivate let injectedBug: CollectiveBug?
    fileprivate var options = Team.Options()
    private var programs: [CollectiveProgram] = []
    /// The first outcome of each step that a participant has reported: its contributors, or the error of all.
    private var outcomes: [CollectiveStep: Result<[Participant], CollectiveError>] = [:]
    private(set) var counts: [String: Int] = [:]
    fileprivate var isOver = false
    /// The updates of a second group, each with the ID that it had at first.
    fileprivate var calls: [CallID?] = []

    init(_ world: ClusterWorld, injectedBug: CollectiveBug?) {
        self.world = world
        self.injectedBug = injectedBug
        world.placesBlocks = !world.sharesMemory && !world.random.oneIn(4)
    }

    var groups: [GroupID] { [Collectives.group] }

    func begin(in world: ClusterWorld) {
        options.onLoss = world.random.oneIn(4) ? .fail : .continue
        options.timeout = .nanoseconds(ClusterWorld.stamp(world.random.oneIn(2) ? 5_000 : 20_000))
    }

    func makeProgram(on engine: ClusterEngine) -> any Program {
        engine.member.pollers.bulk?.injectedBug.withLock { $0 = injectedBug?.ofBulk }
        programs.append(CollectiveProgram(engine, self))
        return programs[programs.count - 1]
    }

    fileprivate func count(_ name: String) { counts[name, default: 0] += 1 }

    /// Checks that all participants of a step have one outcome.
    fileprivate func note(_ outcome: Result<[Participant], CollectiveError>, of step: CollectiveStep) throws(Violation)
    {
        guard let other = outcomes.updateValue(outcome, forKey: step), other != outcome else { return }
        throw Violation(.sameHistory, "Step \(step.number) has the outcomes \(other) and \(outcome).")
    }

    /// Ends the programs when each has made its last steps.
    fileprivate func noteProgress() { isOver = isOver || world.isHealed && programs.allSatisfy(\.isAtRest) }

    func heal() {}

    var isAtRest: Bool { true }

    var summary: String { "a participant makes no steps" }

    func finish(isAtRest: Bool) throws {}

    func dissolve() { programs = [] }
}

/// The participants of one node.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
private final class CollectiveProgram: Program, @unchecked Sendable {
    private unowned let engine: ClusterEngine
    private let workload: CollectiveWorkload
    /// False once the node has died, so that its program gets no answer.
    private var isAlive = true
    /// For each participant, the number of steps that it has made since the faults.
    private var lastSteps: [Int] = []
    private var world: ClusterWorld { workload.world }

    init(_ engine: ClusterEngine, _ workload: CollectiveWorkload) {
        self.engine = engine
        self.workload = workload
    }

    func begin() { engine.begin { [self] in await run() } }

    func end() { isAlive = false }

    func dissolve() { isAlive = false }

    var isAtRest: Bool {
        !isAlive || workload.isOver || !lastSteps.isEmpty && lastSteps.allSatisfy { $0 >= CollectiveWorkload.lastSteps }
    }

    private func run() async {
        let tuning = Collectives.Tuning(oneRoundBytesMax: 512, repeatsAttempts: workload.injectedBug != .oneAttempt)
        guard let collectives = try? await Collectives(on: engine.member, named: engine.process.name, tuning), isAlive
        else { return }
        lastSteps = world.random.oneIn(4) ? [0, 0] : [0]
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.callAndAsk() }
            for place in lastSteps.indices { tasks.addTask { await self.takePart(as: place, through: collectives) } }
        }
    }

    /// Pipelines a large update and a small one, again and again, and checks the outcomes that the group reports for any node's updates.
    private func callAndAsk() async {
        let handle = try? await engine.member.host("chronicle") {
            Chronicle(actorSystem: $0, hasPages: false, drift: { $0 }, run: { _, _ in })
        }
        while let handle, isAlive, !workload.isOver {
            for isLarge in [true, false] where isAlive {
                workload.calls.append(nil)
                let number = UInt64(workload.calls.count)
                let call =
                    try? await isLarge
                    ? handle.pipeline.add(number, padding: Chronicle.padding(of: number)) : handle.pipeline.add(number)
                workload.calls[Int(number) - 1] = call?.id
            }
            var outcomes: [(number: UInt64, hasRun: Bool)] = []
            for (place, id) in Array(workload.calls.enumerated()).suffix(12) {
                guard let id, isAlive, let outcome = try? await handle.group.outcome(of: id) else { continue }
                if outcome == .executed || outcome == .notExecuted {
                    outcomes.append((UInt64(place + 1), outcome == .executed))
                }
            }
            if let all = try? await handle.all(), isAlive,
                let wrong = outcomes.first(where: { all.contains($0.number) != $0.hasRun })
            {
                world.report(
                    Violation(
                        .exactlyOnce, "The group is wrong about call \(wrong.number) having run: \(wrong.hasRun)."))
            }
            guard isAlive, (try? await sleep(for: .microseconds(world.random.pick(0...5_000)))) != nil else { return }
        }
    }

    private func takePart(as place: Int, through collectives: Collectives) async {
        while isAlive, !workload.isOver {
            do {
                let team = try await collectives.team("team", size: 1, options: workload.options)
                var step = CollectiveStep(founder: team.me.id)
                while isAlive, !workload.isOver {
                    try await make(&step, in: team)
                    guard isAlive else { return }
                    if world.isHealed { lastSteps[place] += 1 }
                    workload.noteProgress()
                    let isLate = !world.isHealed && world.random.oneIn(100)
                    try await sleep(for: .microseconds(world.random.pick(0...(isLate ? 300_000 : 3_000))))
                }
            } catch let violation as Violation {
                if isAlive { world.report(violation) }
            } catch {
                guard isAlive else { return }
                engine.process.note("is out of the team: \(error)")
                if (error as? CollectiveError)?.code == .removed { workload.count("removals") }
            }
            guard isAlive, (try? await sleep(for: .milliseconds(2))) != nil else { return }
        }
    }

    private func make(_ step: inout CollectiveStep, in team: Team) async throws {
        do {
            let given = try await team.synchronize(step)
            if given != step, isAlive { workload.count("newcomers") }
            step = given
        } catch let error as CollectiveError where error.code == .participantLost {
            return
        }
        guard isAlive else { return }
        let before: Int
        let outcome: Result<[Participant], CollectiveError>
        before = team.participants.count
        do {
            let (operation, contributors) = try await step.run(in: team)
            guard isAlive else { return }
            engine.process.note("has the \(operation) of step \(step.number) from \(contributors)")
            workload.count(team.participants.count < before ? "operations with a loss" : operation)
            outcome = .success(contributors)
        } catch let error as CollectiveError where error.code == .participantLost {
            outcome = .failure(error)
        } catch let error as CollectiveError where error.code == .mismatch {
            throw Violation(.sameHistory, error.message)
        }
        guard isAlive else { return }
        try workload.note(outcome, of: step)
        step.number += 1
    }
}
