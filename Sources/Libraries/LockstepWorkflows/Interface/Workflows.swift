import FoundationEssentials
import LockstepShards

/// The workflows of one name, as members and clients call them.
public struct Workflows<Input: Codable & Sendable, Output: Sendable>: Sendable {
    let workflow: Workflow<Input, Output>
    let journals: WorkflowJournal.Sharded

    /// The workflow with an ID, which need not exist yet.
    public subscript(id: String) -> WorkflowHandle<Input, Output> {
        WorkflowHandle(workflow: workflow, journal: journals[id])
    }

    /// Returns the IDs of some workflows that are in a phase, in an order that never changes.
    ///
    /// - Parameters:
    ///   - phase: The phase of the listed workflows.
    ///   - cursor: The `next` of the previous page; nil for the first page.
    ///   - limit: The most IDs of the page, from 1 to 10,000.
    public func list(_ phase: WorkflowStatus.Phase, after cursor: PageCursor? = nil, limit: Int = 100) async throws -> (
        ids: [String], next: PageCursor?
    ) {
        let page = try await journals.page(by: \.phase, in: phase...phase, after: cursor, limit: limit)
        return (page.rows.map(\.key), page.next)
    }
}

extension Node {
    /// Hosts the workflows of a name, and returns the handle that starts them.
    ///
    /// ```swift
    /// let bookings = try await node.host(booking, options: .init(durability: .everyMember)) { plan, steps in
    ///     try await flights[plan.flight].reserve(for: steps.id)
    ///     steps.addUndo { try await flights[plan.flight].release(steps.id) }
    ///     return try await steps.perform("charge") { try await gateway.charge(plan.card, key: $0) }
    /// }
    /// ```
    ///
    /// - Parameters:
    ///   - workflow: The name and the types.
    ///   - placement: Which members have the replicas of each journal.
    ///   - options: The options of the journals. `effectConcurrency` is the number of workflows whose code runs at once in each shard.
    ///   - retention: The time for which a workflow that has ended keeps its result and its ID.
    ///   - body: The code of one workflow. It runs on one member, and from its beginning again after each wait or failure.
    /// - Throws: The errors of hosting an actor by key.
    @discardableResult
    public func host<Input, Output>(
        _ workflow: Workflow<Input, Output>, placement: ReplicaPlacement = .replicas(3, atLeast: 1),
        options: GroupOptions = GroupOptions(),
        retention: Duration = .seconds(7 * 86_400), _ body: @escaping @Sendable (Input, Steps) async throws -> Output
    ) async throws -> Workflows<Input, Output> {
        guard retention > .zero else {
            throw LockstepError(.invalidConfiguration, "`retention` is \(retention); it must be positive.")
        }
        var options = options
        // The journal then pauses the workflow, and its status names the crash.
        options.failsCrashedEffects = true
        let run = { @Sendable [system = actorSystem] (request: WorkflowJournal.Effect, effect: EffectID) in
            let journals = WorkflowJournal.Sharded(Shards(named: workflow.name, in: system))
            let runner = try await WorkflowRunner(journals[request.workflow], as: effect)
            try await runner?.run(workflow, retention: retention, body)
        }
        let journals = try await host(
            workflow.name, placement: placement, options: options, performing: { try await run($0, $1) }
        ) {
            WorkflowJournal(actorSystem: $0)
        }
        return Workflows(workflow: workflow, journals: journals)
    }
}

extension Client {
    /// Returns the handle that starts and manages the workflows of a name.
    ///
    /// - Throws: `groupNotHosted` if no member hosts the workflows in time, or `schemaMismatch` if the name is that of a group.
    public func workflows<Input, Output>(_ workflow: Workflow<Input, Output>) async throws -> Workflows<Input, Output> {
        Workflows(workflow: workflow, journals: try await shards(WorkflowJournal.self, workflow.name))
    }
}

extension ReplicatedActor {
    /// Lets the running update start a workflow, with the guarantees of a call of another actor.
    ///
    /// See ``WorkflowHandle/start(_:timeLimit:)`` for the parameters. The update fails if the input cannot be encoded.
    @discardableResult
    public func startWorkflow<Input>(
        _ workflow: Workflow<Input, some Sendable>, id: String, _ input: Input, timeLimit: Duration? = nil
    ) -> EffectID {
        do {
            let journal = WorkflowJournal.Sharded(named: workflow.name)[id]
            return call(journal).start(try WireWriter.bytes(of: input), timeLimit: timeLimit)
        } catch {
            return actorSystem.noteLeaveFailure(error)
        }
    }
}
