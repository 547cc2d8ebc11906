import Synchronization

/// The directory of a client's references and decoded handles. Those of one name and one type share a route, and so an actor sees them as one client.
final class ClientReferences: ReferenceDirectory {
    private struct Entry {
        /// The route that this directory has made.
        var kept: (any ReferenceRoute)?
        /// The routes of the handles that the program has opened, oldest first. Their sessions end when the program releases those handles.
        var borrowed: [WeakRoute] = []

        /// The route that has been in use for the longest time, so that its caller stays the same client.
        var route: (any ReferenceRoute)? { kept ?? borrowed.lazy.compactMap(\.value).first }

        /// Forgets the routes that were released, and those of a deleted actor, whose name may have been hosted again.
        mutating func removeEndedRoutes() {
            if kept?.isDeleted == true { kept = nil }
            borrowed.removeAll { $0.value?.isDeleted != false }
        }
    }

    private struct WeakRoute {
        weak var value: (any ReferenceRoute)?
    }

    private let core: ClientCore
    /// The routes by the actor's name, and by the type of the actor or of a protocol's stub.
    private let entries = Mutex<[GroupID: [ObjectIdentifier: Entry]]>([:])

    init(_ core: ClientCore) {
        self.core = core
        core.referenceScope.attach(to: self)
    }

    /// A client whose handles do not keep this directory alive, because the directory keeps them.
    private var client: Client { Client(core, core.referenceScope.system(LockstepSystem.self)) }

    var scope: ReferenceScope { core.referenceScope }

    // MARK: - The table

    /// Offers the route of a handle that the program has opened.
    func share(_ route: any ReferenceRoute, to name: GroupID, of type: Any.Type) {
        entries.withLock { entries in
            entries = entries.filter { $0.value.values.contains { $0.route != nil } }
            entries[name]?[ObjectIdentifier(type)]?.removeEndedRoutes()
            entries[name, default: [:]][ObjectIdentifier(type), default: Entry()].borrowed.append(
                WeakRoute(value: route))
        }
    }

    private func knownRoute(to name: GroupID, of type: Any.Type) -> (any ReferenceRoute)? {
        entries.withLock { entries in
            entries[name]?[ObjectIdentifier(type)]?.removeEndedRoutes()
            return entries[name]?[ObjectIdentifier(type)]?.route
        }
    }

    /// Returns a new route, or the route that another task has added meanwhile.
    private func keep(_ made: any ReferenceRoute, to name: GroupID, of type: Any.Type) -> any ReferenceRoute {
        entries.withLock { entries in
            if let first = entries[name]?[ObjectIdentifier(type)]?.route { return first }
            entries[name, default: [:]][ObjectIdentifier(type)] = Entry(kept: made)
            return made
        }
    }

    /// Returns a route whose first call opens its sessions.
    private func makeRoute(
        to name: GroupID, of type: (some ReplicatedActor).Type, _ schema: ActorSchema, hasShards: Bool
    ) throws(LockstepError) -> any ReferenceRoute {
        guard hasShards else {
            let channel = client.channel(to: name, of: type, schema, through: .first, renews: true)
            channel.openAtFirstCall()
            return channel
        }
        guard let opener = client as Any as? any ShardOpening else {
            throw LockstepError(
                .unsupported, "The actor has shards, and this program lacks their module. Depend on `LockstepShards`.")
        }
        return opener.route(toShards: name, of: type, schema)
    }

    // MARK: - Handles and references

    func route(ofHandle name: GroupID, of type: Any.Type, hasShards: Bool) throws(LockstepError) -> any ReferenceRoute {
        guard let actor = type as? any ReplicatedActor.Type else { preconditionFailure("a handle must name an actor") }
        if let known = knownRoute(to: name, of: type) { return known }
        try name.check()
        return keep(try makeRoute(to: name, of: actor, actor.cachedSchema, hasShards: hasShards), to: name, of: type)
    }

    nonisolated(nonsending) func route(to group: GroupID, as type: any Sendable.Type) async throws -> any ReferenceRoute
    {
        if let known = knownRoute(to: group, of: type) { return known }
        let hosted = try await hostedActor(group)
        guard let actor = type as? any ReplicatedActor.Type else {
            let made = try makeRoute(to: group, of: DynamicActor.self, hosted.schema, hasShards: hosted.isSharded)
            return keep(made, to: group, of: type)
        }
        if let difference = actor.cachedSchema.difference(asClientOf: hosted.schema, named: "the members") {
            throw LockstepError(
                .schemaMismatch,
                "The group has another actor: \(difference). Resolve it as the type that the members host.")
        }
        return try route(ofHandle: group, of: type, hasShards: hosted.isSharded)
    }

    nonisolated(nonsending) func discard(
        _ route: any ReferenceRoute, to group: GroupID, as type: any Sendable.Type, after error: LockstepError
    ) async -> Bool {
        switch error.code {
        case .groupDeleted: break
        case .schemaMismatch where !(type is any ReplicatedActor.Type):
            // The members may have a new release. If they do not answer, the caller gets the mismatch.
            guard let hosted = try? await hostedActor(group), hosted.schema != route.schema else { return false }
        default: return false
        }
        entries.withLock { entries in
            guard entries[group]?[ObjectIdentifier(type)]?.kept === route else { return }
            entries[group]?[ObjectIdentifier(type)]?.kept = nil
            // The route of shards has asked this directory for the route of their map.
            if error.code == .groupDeleted { entries[group] = entries[group]?.filter { $0.value.kept == nil } }
        }
        return error.code != .groupDeleted
    }

    /// Asks a member for the actor that is hosted under a name.
    private func hostedActor(_ group: GroupID) async throws -> (schema: ActorSchema, isSharded: Bool) {
        try group.check()
        let schema = try await hostedSchema(of: group)
        guard schema.isShardMap else { return (schema, false) }
        return (try await hostedSchema(of: GroupID("\(group)/0")), true)
    }

    private func hostedSchema(of group: GroupID) async throws -> ActorSchema {
        // The channel opens no session, and reads no changes.
        try await ClientChannel(client, group, DynamicActor.schema, .first, changesKept: 1, renews: true) { $0 }
            .hostedSchema()
    }
}

/// A client that can call sharded actors. `LockstepShards`, which is above this module, makes ``Client`` conform.
package protocol ShardOpening: Sendable {
    /// Returns a route whose first call opens its sessions.
    func route(toShards name: GroupID, of type: (some ReplicatedActor).Type, _ schema: ActorSchema)
        -> any ReferenceRoute
}

extension Client {
    /// Lets this client's references and decoded handles use the route of a handle that the program has opened.
    package func share(_ route: any ReferenceRoute, to name: GroupID, of type: Any.Type) {
        (actorSystem.directory() as? ClientReferences)?.share(route, to: name, of: type)
    }
}

extension ClientChannel: ReferenceRoute {
    var actorType: Any.Type? { nil }

    nonisolated(nonsending) func result<Value: Codable & Sendable>(of call: ReferenceCall) async throws -> Value {
        try referenceScope.value(in: await encodedResult(of: call))
    }

    nonisolated(nonsending) func run(_ call: ReferenceCall) async throws { _ = try await encodedResult(of: call) }

    private nonisolated(nonsending) func encodedResult(of call: ReferenceCall) async throws -> [UInt8] {
        if call.method.isQuery {
            return try await ask(nil, call.number, .linearizable, within: .max) { try call.encode(into: &$0) }
        }
        return try await run(call.number, within: .max) { try call.encode(into: &$0) }
    }
}
