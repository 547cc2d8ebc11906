import Lockstep
import Logging

/// A difference between replicas that ``checkDeterminism(of:inSecondProcess:isolation:_:)`` has found, or the reason why it
/// could not look for one.
public struct DeterminismError: Error, CustomStringConvertible {
    /// The difference, and when it first appeared.
    public let description: String
}

/// Finds out whether an actor does the same on every replica.
///
/// A history of calls runs on three replicas, whose states and results are compared after every update:
///
/// - The replica `a` stays the instance that it was.
/// - The replica `b` is made anew from a snapshot after every third update or so. It differs if an update depends on data
///   that is not part of the state.
/// - The replica `c` runs in a second process of this program, with another seed for hashes and a wall clock that is more
///   than a year ahead. It differs if an update depends on `hashValue`, the order of a `Dictionary` or the date.
///
/// The check does not wait for timers. To check the method of a timer, call that method in the history.
///
/// ```swift
/// @Test func inventoryIsDeterministic() async throws {
///     try await checkDeterminism(of: { Inventory(actorSystem: $0) }) { inventory in
///         for size in 1...100 { _ = try await inventory.receive(size, of: "bolt \(size % 7)") }
///     }
/// }
/// ```
///
/// - Parameters:
///   - make: Makes an instance. The second process runs this closure and no other code of the test, so the closure must
///     capture no variable, and the actor must use no variable of a `main.swift`.
///   - inSecondProcess: False leaves out the replica `c`, for a closure that has to capture variables.
///   - isolation: The actor on which `history` runs, by default that of the caller.
///   - history: Calls the group.
/// - Throws: ``DeterminismError`` if the replicas differ, or the error of `history`.
public func checkDeterminism<Replica: ReplicatedActor>(
    of make: @escaping @Sendable (LockstepSystem) throws -> Replica, inSecondProcess: Bool = true,
    isolation: isolated (any Actor)? = #isolation,
    _ history: (Replica.Handle) async throws -> Void
) async throws {
    let seed = UInt64.random(in: .min ... .max)
    let configurations = try NodeConfiguration.ofTestCluster(count: inSecondProcess ? 3 : 2, seed: seed)
    let process = inSecondProcess ? try await ReplicaProcess(hosting: make, clusterSeed: seed) : nil
    let nodes = try await join(Array(configurations.prefix(2)), .silent)
    try await run {
        let steady = try await nodes[0].hostAudited(make)
        let restored = try await nodes[1].hostAudited(restoringOneIn: 3, make)
        try await history(steady)
        if let failure = try await restored.group.restoringFailure() {
            throw DeterminismError(description: "The replica cannot be restored from a snapshot: \(failure)")
        }
        try await compare(steady.group, with: "b") { try await restored.group.status(hashingState: true) }
        if let process { try await compare(steady.group, with: "c", process.status) }
    } finally: {
        process?.end()
        for node in nodes { await node.leave() }
    }
}

extension Logger {
    static let silent = Logger(label: "lockstep") { _ in SwiftLogNoOpLogHandler() }
}

extension Node {
    /// Hosts the actor under test. External effects count as done at once.
    func hostAudited<Replica: ReplicatedActor>(
        restoringOneIn: Int = 0, _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Handle {
        var options = GroupOptions()
        options.auditInterval = 1
        options.auditsAll = true
        options.restoresOneIn = restoringOneIn
        options.onDivergence = .report
        return try await host("determinism", options: options, performing: { _, _ in }, make)
    }
}

/// Throws if the steady replica differs from another replica, or has differed earlier.
private func compare<Replica: ReplicatedActor>(
    _ steady: Group<Replica>, with member: String, _ readStatus: () async throws -> GroupStatus?
) async throws {
    let deadline = ContinuousClock.now + .seconds(30)
    var expected = try await steady.status(hashingState: true)
    var status = try await readStatus()
    // Timers and effects may go on meanwhile, and the report that names a difference may still be on its way.
    while expected.divergence == nil, status?.updates != expected.updates || status?.stateHash != expected.stateHash {
        if expected.updates == 0, status?.updates == 0 {
            throw DeterminismError(
                description:
                    "The replicas \"a\" and \"\(member)\" begin with different states. Check the actor's initializer.")
        }
        guard .now < deadline else {
            throw DeterminismError(
                description:
                    "The replicas \"a\" and \"\(member)\" were never equal after the last update of the history.")
        }
        try await Task.sleep(for: .milliseconds(1))
        expected = try await steady.status(hashingState: true)
        status = try await readStatus()
    }
    if let divergence = expected.divergence { throw DeterminismError(divergence) }
}

extension DeterminismError {
    fileprivate init(_ divergence: GroupStatus.Divergence) {
        let parts = divergence.properties.map { $0 == GroupStatus.Divergence.results ? "the result" : "\"\($0)\"" }
        let first = divergence.versions.lowerBound
        let last = divergence.versions.upperBound
        let update = first == last ? "update \(last)" : "one of the updates \(first) to \(last)"
        let advice =
            divergence.member == "b"
            ? "That replica is made anew from snapshots. Look for a `@Local` or global value, or the order of a `Dictionary` or `Set`."
            : "That replica has another hash seed and clock. Look for `hashValue`, the order of a `Dictionary` or `Set`, or `Date()`."
        description =
            "After \(update), the replica \"\(divergence.member)\" differs in \(parts.joined(separator: ", ")). \(advice)"
    }
}
