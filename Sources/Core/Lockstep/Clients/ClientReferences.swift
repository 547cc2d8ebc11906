import Synchronization

/// The directory of a client's references and decoded handles. The references of one type and one name share a session, and so do such handles.
final class ClientReferences: ReferenceDirectory {
    private struct Target: Hashable {
        let group: GroupID
        let type: ObjectIdentifier
    }

    typealias Connection = any AnyObject & Sendable

    private struct WeakConnection {
        weak var value: Connection?
    }

    private enum Entry {
        case opening(Task<any ReferenceRoute, any Error>)
        case open(any ReferenceRoute)
    }

    private let core: ClientCore
    private let entries = Mutex<[Target: Entry]>([:])
    /// The connections that this directory has made for decoded handles, by the actor's name and type.
    private let connections = Mutex<[GroupID: [ObjectIdentifier: Connection]]>([:])
    /// The connections of the program's own handles. Decoded handles prefer them, so that an actor sees one client.
    private let shared = Mutex<[Target: WeakConnection]>([:])

    init(_ core: ClientCore) {
        self.core = core
        core.referenceScope.attach(to: self)
    }

    /// A client whose handles do not keep this directory alive, because the directory keeps them.
    private var client: Client { Client(core, core.referenceScope.system(LockstepSystem.self)) }

    var scope: ReferenceScope { core.referenceScope }

    func connection(to name: GroupID, of type: Any.Type, hasShards: Bool) throws(LockstepError) -> Connection {
        guard let actor = type as? any ReplicatedActor.Type else { preconditionFailure("a handle must name an actor") }
        return try connection(to: name, of: type) {
            hasShards ? makeConnection(toShards: name, of: actor) : makeConnection(toGroup: name, of: actor)
        }
    }

    private func makeConnection<Replica: ReplicatedActor>(toGroup name: GroupID, of type: Replica.Type) -> Connection {
        let channel = client.channel(to: name, of: type, Replica.cachedSchema, through: .first, renews: true)
        channel.openAtFirstCall()
        return channel
    }

    private func makeConnection(toShards name: GroupID, of type: (some ReplicatedActor).Type) -> Connection {
        guard let opener = client as Any as? any ShardOpening else {
            preconditionFailure("a program with the handles of shards must have their module")
        }
        return opener.connection(to: name, of: type)
    }

    /// Lets decoded handles use the connection of a handle that the program has opened, while that connection lives.
    func share(_ connection: Connection, to name: GroupID, of type: Any.Type) {
        shared.withLock { shared in
            shared = shared.filter { $0.value.value != nil }
            shared[Target(group: name, type: ObjectIdentifier(type))] = WeakConnection(value: connection)
        }
    }

    private func connection(to name: GroupID, of type: Any.Type, make: () -> Connection) throws(LockstepError)
        -> Connection
    {
        try name.check()
        let own = shared.withLock { $0[Target(group: name, type: ObjectIdentifier(type))]?.value }
        if let own, (own as? ClientChannel)?.isDeleted != true { return own }
        let known = connections.withLock { connections in
            // A group that was deleted may have been hosted again.
            let isDeleted = connections[name]?.values.contains { ($0 as? ClientChannel)?.isDeleted == true }
            if isDeleted == true { connections[name] = nil }
            return connections[name]?[ObjectIdentifier(type)]
        }
        if let known { return known }
        // Outside the lock, because the shards ask for the group of their map.
        let made = make()
        return connections.withLock { connections in
            let first = connections[name]?[ObjectIdentifier(type)] ?? made
            connections[name, default: [:]][ObjectIdentifier(type)] = first
            return first
        }
    }

    nonisolated(nonsending) func route(to group: GroupID, as type: any Sendable.Type) async throws -> any ReferenceRoute
    {
        let target = Target(group: group, type: ObjectIdentifier(type))
        let entry = entries.withLock { entries in
            if let entry = entries[target] { return entry }
            let entry = Entry.opening(Task.detached { try await self.openEntry(target, as: type) })
            entries[target] = entry
            return entry
        }
        switch entry {
        case .open(let route): return route
        case .opening(let task):
            // A caller that is cancelled stops waiting, and the other callers wait on.
            let reply = PendingReply(onCancel: .ends)
            Task { reply.succeed(await task.result) }
            return try await reply.value(as: Result<any ReferenceRoute, any Error>.self).get()
        }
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
        let target = Target(group: group, type: ObjectIdentifier(type))
        entries.withLock { if case .open(let known) = $0[target], known === route { $0[target] = nil } }
        return error.code != .groupDeleted
    }

    private func openEntry(_ target: Target, as type: any Sendable.Type) async throws -> any ReferenceRoute {
        do {
            let route = try await open(target.group, as: type)
            entries.withLock { $0[target] = .open(route) }
            return route
        } catch {
            entries.withLock { $0[target] = nil }
            throw error
        }
    }

    private func open(_ group: GroupID, as type: any Sendable.Type) async throws -> any ReferenceRoute {
        let hosted = try await hostedActor(group)
        let own = (type as? any ReplicatedActor.Type)?.schema
        if let difference = own?.difference(asClientOf: hosted.schema, named: "the members") {
            throw LockstepError(
                .schemaMismatch,
                "The group has another actor: \(difference). Resolve it as the type that the members host.")
        }
        let schema = own ?? hosted.schema
        guard hosted.isSharded else {
            let channel = channel(to: group, schema)
            try await channel.open()
            return channel
        }
        guard let opener = client as Any as? any ShardOpening else {
            throw LockstepError(
                .unsupported, "The actor has shards, and this program lacks their module. Depend on `LockstepShards`.")
        }
        // A schema does not say whether its actor is `ClientAware`.
        return try await opener.route(to: group, schema, keepingSessions: own == nil || type is any ClientAware.Type)
    }

    /// Asks a member for the actor that is hosted under a name.
    private func hostedActor(_ group: GroupID) async throws -> (schema: ActorSchema, isSharded: Bool) {
        try group.check()
        let schema = try await channel(to: group, DynamicActor.schema).hostedSchema()
        guard schema.isShardMap else { return (schema, false) }
        return (try await channel(to: GroupID("\(group)/0"), DynamicActor.schema).hostedSchema(), true)
    }

    private func channel(to group: GroupID, _ schema: ActorSchema) -> ClientChannel {
        // References read no changes.
        ClientChannel(client, group, schema, .first, changesKept: 1, renews: true) { $0 }
    }
}

/// A client that can call sharded actors. `LockstepShards`, which is above this module, makes ``Client`` conform.
package protocol ShardOpening: Sendable {
    func route(to name: GroupID, _ schema: ActorSchema, keepingSessions: Bool) async throws -> any ReferenceRoute

    /// Returns the connection for the decoded handles of a type. Their first call opens the sessions.
    func connection(to name: GroupID, of type: (some ReplicatedActor).Type) -> any AnyObject & Sendable
}

extension Client {
    /// Lets the handles that this client decodes use the connection of a handle that the program has opened.
    package func share(_ connection: any AnyObject & Sendable, to name: GroupID, of type: Any.Type) {
        (actorSystem.directory() as? ClientReferences)?.share(connection, to: name, of: type)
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
