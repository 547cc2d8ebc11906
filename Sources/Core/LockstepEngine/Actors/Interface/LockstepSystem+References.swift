import Distributed

// Calls through references. A target is only ever looked up in a schema: replicas run methods by number.
extension LockstepSystem {
    /// Runs a method of the actor that a reference names, and returns its result.
    public func remoteCall<Act, Err, Res>(
        on actor: Act, target: RemoteCallTarget, invocation: inout LockstepInvocationEncoder,
        throwing: Err.Type, returning: Res.Type
    ) async throws -> Res
    where Act: DistributedActor, Act.ID == ActorID, Err: Error, Res: Codable & Sendable {
        let request = ReferenceRequest(
            id: actor.id, type: Act.self, target: target, arguments: invocation.arguments, result: Res.self)
        return try await send(request) { try await $0.result(of: $1) }
    }

    /// Runs a method without a result.
    public func remoteCallVoid<Act, Err>(
        on actor: Act, target: RemoteCallTarget, invocation: inout LockstepInvocationEncoder, throwing: Err.Type
    ) async throws where Act: DistributedActor, Act.ID == ActorID, Err: Error {
        let request = ReferenceRequest(
            id: actor.id, type: Act.self, target: target, arguments: invocation.arguments, result: Void.self)
        try await send(request) { try await $0.run($1) }
    }

    private nonisolated(nonsending) func send<Value>(
        _ request: ReferenceRequest,
        _ run: nonisolated(nonsending) (any ReferenceRoute, ReferenceCall) async throws -> Value
    ) async throws -> Value {
        guard let directory = directory() else {
            throw request.naming(
                LockstepError(
                    .notMember,
                    "The reference has no node or client any more. Resolve its `id` with the `actorSystem` of one that runs."
                ))
        }
        var isRepeat = false
        while true {
            let route: any ReferenceRoute
            do {
                route = try await directory.route(to: request.id.group, as: request.type)
            } catch let error as LockstepError {
                throw request.naming(error)
            }
            var call: ReferenceCall?
            do {
                let checked = try request.call(on: route)
                call = checked
                return try await run(route, checked)
            } catch let error as LockstepError {
                // After any other error, a call that was sent may have run.
                let hasNotRun = call == nil || error.code == .groupDeleted
                guard hasNotRun else { throw error }
                guard !isRepeat, await directory.discard(route, to: request.id.group, as: request.type, after: error)
                else { throw request.naming(error) }
                isRepeat = true
            }
        }
    }
}

extension LockstepSystem: ReferenceSystem {
    package static func make(weakOwner: (any AnyObject & Sendable)?) -> LockstepSystem {
        let directory = weakOwner as? any ReferenceDirectory
        return LockstepSystem { [weak directory] in directory }
    }
}

extension ActorSchema {
    /// Returns the schemas, in this release, of the actors that this actor has handles of or references to.
    package func targetSchemas() -> [ActorSchema] {
        local.references.compactMap { ($0 as? any ReplicatedActor.Type)?.schema }
    }
}

extension Group {
    /// The actor system of this node or client, with which references are resolved.
    package var actorSystem: LockstepSystem {
        if case .client(let client) = way { client.actorSystem } else { referenceScope.system(LockstepSystem.self) }
    }

    /// The directory of this node; nil in a client.
    package var nodeReferences: NodeReferences? { memberChannel?.registry.references }

    /// The scope in which results are decoded.
    package var referenceScope: ReferenceScope {
        switch way {
        case .member(let channel): channel.registry.references.scope
        case .client(let client): client.referenceScope
        case .past(let present, _): Group(present, consistency).referenceScope
        case .named(let binding): binding.referenceScope
        }
    }
}
