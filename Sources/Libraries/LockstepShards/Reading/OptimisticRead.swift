/// A query whose keys are not all free in one shard, as its caller runs it.
///
/// The query sees the state at the moment of its runner's stamp: the copies are taken before that moment, and are validated after it.
/// The method runs last, because it may crash on a state that has never existed.
struct OptimisticRead: Sendable {
    /// The number of attempts after which the query runs as a transaction, which cannot starve.
    private static let attemptsMax = 5
    /// The number of shards that copy at a time. A read that is too large thus ends before all shards have spent memory on it.
    private static let copiesAtOnce = 4

    let call: EncodedCall
    /// The keys in ascending order.
    let keys: [UInt64]
    let router: ShardRouter
    let deadline: Int64
    let ask: @Sendable (_ shard: Int, ReadStep) async throws -> ReadStep.Answer

    /// A reason to begin again.
    private struct Conflict: Error { let moved: [Int: Int] }

    /// Returns the outcome of the query; nil if it has to run as a transaction.
    nonisolated(nonsending) func run() async throws -> EncodedOutcome? {
        var owners: [Int: Int] = [:]
        for slot in keys.map(Slot.of) { owners[slot] = try await router.owner(of: slot, by: deadline) }
        for attempt in 0..<Self.attemptsMax {
            do {
                return try await run(by: owners)
            } catch let conflict as Conflict {
                for (slot, owner) in conflict.moved
                where owners[slot] != nil && (0..<ShardMap.shardsMax).contains(owner) {
                    owners[slot] = owner
                    router.note(slot, movedTo: owner)
                }
                // A transaction holds a slot for a few syncs.
                if conflict.moved.isEmpty { try await sleep(for: .microseconds(200 << attempt)) }
            } catch let error as LockstepError where [.resultTooLarge, .messageTooLarge].contains(error.code) {
                // Shards may send each other more than a caller may.
                return nil
            }
        }
        return nil
    }

    private nonisolated(nonsending) func run(by owners: [Int: Int]) async throws -> EncodedOutcome? {
        var others = Dictionary(grouping: keys) { owners[Slot.of(digest: $0), default: 0] }
            .sorted { ($0.value.count, $0.key) < ($1.value.count, $1.key) }
        guard let runner = others.popLast() else { return nil }
        var copies: [ReadStep.Copy] = []
        for start in stride(from: 0, to: others.count, by: Self.copiesAtOnce) {
            let steps = others[start...].prefix(Self.copiesAtOnce).map { ($0, ReadStep(keys: $1, work: .copy(call))) }
            let answers = try await askAll(steps)
            for case .outcome(let refusal) in answers { return refusal }
            for case .copy(let copy) in answers { copies.append(copy) }
            guard copies.reduce(0, { $0 + $1.byteCount }) <= LoanLimit.usual.bytes else {
                return EncodedOutcome(EncodedAnswer(failure: LoanLimit.usual.error))
            }
        }
        func askRunner(to work: ReadStep.Work) async throws -> ReadStep.Answer {
            try await askAll([(runner.key, ReadStep(keys: runner.value, work: work))])[0]
        }
        guard case .stamp(let stamp) = try await askRunner(to: .stamp) else { return nil }
        if router.injectedBug != .noValidation {
            _ = try await askAll(
                zip(others, copies).map { ($0.key, ReadStep(keys: $0.value, work: .validate($1.stamp))) })
        }
        guard case .outcome(let outcome) = try await askRunner(to: .run(call, copies, stamp)) else { return nil }
        return outcome
    }

    /// Asks some shards at once. Throws ``Conflict`` if any of them reports a conflict.
    private nonisolated(nonsending) func askAll(_ steps: [(shard: Int, step: ReadStep)]) async throws
        -> [ReadStep.Answer]
    {
        let answers = try await Shards<DynamicActor>.concurrently(steps) { try await ask($0.shard, $0.step) }
        var allMoved: [Int: Int]?
        for case .conflict(let moved) in answers { allMoved = moved.merging(allMoved ?? [:]) { $1 } }
        if let allMoved { throw Conflict(moved: allMoved) }
        return answers
    }
}
