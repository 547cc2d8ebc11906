import Synchronization

/// The directory of a node's references. Each incarnation of the node passes it on to the next.
package final class NodeReferences: ReferenceDirectory {
    private struct State {
        /// The registry of the present incarnation, which keeps this directory.
        weak var registry: GroupRegistry?
        var sharded: [GroupID: any ReferenceRoute] = [:]
        /// The channels of earlier incarnations. They serve a group until the node has hosted it again, as they do for its handles.
        var earlier: [GroupID: WeakChannel] = [:]
    }

    private struct WeakChannel {
        weak var value: CallChannel?
    }

    package let scope = ReferenceScope()
    private let state = Mutex(State())

    init() { scope.attach(to: self) }

    func follow(_ registry: GroupRegistry) { state.withLock { $0.registry = registry } }

    /// Notes the channels of an incarnation that has ended.
    func noteEnd(of channels: [CallChannel]) {
        state.withLock { state in
            state.earlier = state.earlier.filter { $0.value.value != nil }
            for channel in channels { state.earlier[channel.group] = WeakChannel(value: channel) }
        }
    }

    /// Adds a sharded actor. Its route keeps the node alive until ``remove(_:named:)``.
    package func add(_ route: any ReferenceRoute, named name: GroupID) { state.withLock { $0.sharded[name] = route } }

    /// Removes a sharded actor, unless another has taken its name.
    package func remove(_ route: any ReferenceRoute, named name: GroupID) {
        state.withLock { if $0.sharded[name] === route { $0.sharded[name] = nil } }
    }

    package func route(ofHandle name: GroupID, of type: Any.Type, hasShards: Bool) throws(LockstepError)
        -> any ReferenceRoute
    {
        try hosted(name)
    }

    package nonisolated(nonsending) func route(to group: GroupID, as type: any Sendable.Type) async throws
        -> any ReferenceRoute
    {
        try hosted(group)
    }

    private func hosted(_ group: GroupID) throws(LockstepError) -> any ReferenceRoute {
        let (registry, sharded) = state.withLock { ($0.registry, $0.sharded[group]) }
        if let sharded { return sharded }
        guard let registry else { throw LockstepError.hasLeft }
        let channel: CallChannel
        do {
            channel = try registry.channel(to: group)
        } catch {
            guard error.code == .groupNotHosted, let earlier = state.withLock({ $0.earlier[group]?.value }) else {
                throw error
            }
            channel = earlier
        }
        guard !channel.schema.isShardMap else {
            throw LockstepError(
                .groupNotHosted,
                "This node does not host the shards of \"\(group)\". Wait until `node.host` has returned.")
        }
        return channel
    }

    /// Returns false, because a node's routes are always current.
    package nonisolated(nonsending) func discard(
        _ route: any ReferenceRoute, to group: GroupID, as type: any Sendable.Type, after error: LockstepError
    ) async -> Bool { false }
}

extension CallChannel: ReferenceRoute {
    package nonisolated(nonsending) func result<Value: Codable & Sendable>(of call: ReferenceCall) async throws -> Value
    {
        guard let interceptor = CallInterception.current else { return try await outcome(of: call) }
        return try await intercepted(call).result(from: interceptor) { _ in try await self.outcome(of: call) }
    }

    package nonisolated(nonsending) func run(_ call: ReferenceCall) async throws {
        guard let interceptor = CallInterception.current else { return try await outcome(of: call) as Void }
        try await intercepted(call).run(by: interceptor) { _ in try await self.outcome(of: call) as Void }
    }

    private func intercepted(_ call: ReferenceCall) throws -> InterceptedCall {
        InterceptedCall(
            of: group, schema, type: actorType, try EncodedCall(call.number) { try call.encode(into: &$0) },
            in: registry.references.scope)
    }

    private nonisolated(nonsending) func outcome<Value: Sendable>(of call: ReferenceCall) async throws -> Value {
        if call.method.isQuery {
            return try await queue.outcome(of: ask(call.number, .linearizable) { try call.encode(into: &$0) })
        }
        return try await trySend(call.number, isAwaited: true) { try call.encode(into: &$0) }.reply().value()
    }
}
