import CLockstepLibrary
import Lockstep
import LockstepShards
import Synchronization

/// A client's access to a group, or to the shards of an actor.
private struct OpenActor: Resource {
    enum Way {
        case group(DynamicActor.Handle)
        case shards(Shards<DynamicActor>)
    }

    let way: Way
    let methods: [UInt32: ActorSchema.Method]

    var group: DynamicActor.Handle {
        get throws {
            guard case .group(let handle) = way else {
                throw Misuse("The actor has shards. Open one of them as a group.")
            }
            return handle
        }
    }
}

/// A call whose arguments are copied.
private struct Invocation {
    let method: ActorSchema.Method
    let consistency: Consistency
    let timeout: Duration?
    let arguments: [UInt8]
    let keys: NamedKeys

    init(_ call: lockstep_call, of actor: OpenActor) throws {
        guard let method = actor.methods[call.method], method.kind != .direct, (0...2).contains(call.consistency) else {
            throw Misuse(
                "The method \(call.method) is no update or query of the schema, or the consistency is unknown. Correct the call."
            )
        }
        self.method = method
        consistency = [.linearizable, .leased, .local][Int(call.consistency)]
        timeout = Duration(timeout: call.timeout)
        arguments = try [UInt8](call.arguments)
        let keyBytes: [[UInt8]] = call.keys.size == 0 ? [] : try WireReader.value(in: [UInt8](call.keys))
        keys = NamedKeys().adding(keyBytes.map { $0.withUnsafeBytes(KeyPosition.init(ofKeyBytes:)) })
    }

    private var hasResult: Bool { method.signature.last != "Void" }

    private func add(to call: inout CallArguments) { call.add(encodedBytes: arguments) }

    /// Returns the encoded result.
    nonisolated(nonsending) func run(at handle: DynamicActor.Handle) async throws -> [UInt8] {
        let group = (timeout.map(handle.within) ?? handle).reading(consistency).group
        switch (method.isQuery, hasResult) {
        case (true, true): return (try await group.query(method.number, add) as EncodedValue).bytes
        case (false, true): return (try await group.update(method.number, add) as EncodedValue).bytes
        case (true, false): try await group.query(method.number, add) as Void
        case (false, false): try await group.update(method.number, add) as Void
        }
        return []
    }

    /// Returns the encoded result.
    nonisolated(nonsending) func run(at shards: Shards<DynamicActor>) async throws -> [UInt8] {
        let shards = (timeout.map(shards.within) ?? shards).reading(consistency)
        guard method.keys != nil else {
            func results<Result: Sendable>(_: Result.Type) async throws -> [Result] {
                try await method.isQuery ? shards.queryAll(method.number, add) : shards.updateAll(method.number, add)
            }
            guard !hasResult else { return try WireWriter.bytes(of: try await results(EncodedValue.self)) }
            _ = try await results(Void.self)
            return []
        }
        switch (method.isQuery, hasResult) {
        case (true, true): return (try await shards.query(keys, method.number, add) as EncodedValue).bytes
        case (false, true): return (try await shards.update(keys, method.number, add) as EncodedValue).bytes
        case (true, false): try await shards.query(keys, method.number, add) as Void
        case (false, false): try await shards.update(keys, method.number, add) as Void
        }
        return []
    }
}

/// The place of a reader in a sequence. It moves on only when the caller has got an element.
protocol Watch: Resource {
    func next() async throws -> Outcome
}

private final class ChangeWatch: Watch {
    let position: Mutex<Changes<DynamicActor.Change>.Iterator>

    init(_ group: DynamicActor.Handle, after cursor: ChangeCursor?) {
        position = Mutex((cursor.map(group.group.changes(after:)) ?? group.group.changes).makeAsyncIterator())
    }

    func next() async throws -> Outcome {
        var next = position.withLock { $0 }
        var outcome =
            switch try await next.next() {
            case .change(let change, let cursor): Outcome(value: change.bytes, cursor: lockstep_cursor(cursor))
            case .lagged(let cursor): Outcome(cursor: lockstep_cursor(cursor))
            case nil: throw CancellationError()
            }
        outcome.whenRead = { [self, next] in position.withLock { $0 = next } }
        return outcome
    }
}

extension lockstep_cursor {
    fileprivate init(_ cursor: ChangeCursor) {
        self.init(version: cursor.version, index: UInt64(clamping: cursor.index), history: cursor.history?.value ?? 0)
    }
}

extension ChangeCursor {
    fileprivate init(_ cursor: lockstep_cursor) {
        let history = cursor.history == 0 ? nil : HistoryID(value: cursor.history)
        self.init(version: cursor.version, index: Int(clamping: cursor.index), history: history)
    }
}

@_cdecl("lockstep_open")
package func openActor(_ client: UInt64, _ name: UnsafePointer<CChar>?, _ schema: lockstep_bytes, _ isSharded: Int32)
    -> UInt64
{
    Handles.begin {
        let client = (try Handles.opened(client, as: "client") as ClientProcess).client
        let name = GroupID(try String(text: name))
        let schema: ActorSchema = try WireReader.value(in: [UInt8](schema))
        let methods = Dictionary(schema.methods.map { ($0.number, $0) }) { first, _ in first }
        return {
            guard isSharded != 0 else {
                return Outcome(
                    opened: OpenActor(
                        way: .group(.init(try await client.group(name, schema: schema))), methods: methods))
            }
            let shards = try await client.shards(name, schema: schema)
            // The shards compare the schema, so that a mismatch shows here and not at some later call.
            _ = try await shards.shard(0)
            return Outcome(opened: OpenActor(way: .shards(shards), methods: methods))
        }
    }
}

@_cdecl("lockstep_open_shard")
package func openShard(_ handle: UInt64, _ index: Int) -> UInt64 {
    Handles.begin {
        let actor: OpenActor = try Handles.opened(handle, as: "group")
        guard case .shards(let shards) = actor.way else {
            throw Misuse("The actor has no shards. Use the group itself.")
        }
        return { Outcome(opened: OpenActor(way: .group(try await shards.shard(index)), methods: actor.methods)) }
    }
}

@_cdecl("lockstep_invoke")
package func invokeMethod(_ handle: UInt64, _ call: UnsafePointer<lockstep_call>?) -> UInt64 {
    Handles.begin {
        let actor: OpenActor = try Handles.opened(handle, as: "group")
        let invocation = try Invocation(required(call), of: actor)
        return {
            switch actor.way {
            case .group(let handle): Outcome(value: try await invocation.run(at: handle))
            case .shards(let shards): Outcome(value: try await invocation.run(at: shards))
            }
        }
    }
}

@_cdecl("lockstep_outcome")
package func askForOutcome(_ handle: UInt64, _ call: lockstep_bytes, _ timeout: Double) -> UInt64 {
    Handles.begin {
        let way = try (Handles.opened(handle, as: "group") as OpenActor).way
        let limit = Duration(timeout: timeout)
        let call: CallID = try WireReader.value(in: [UInt8](call))
        return {
            let outcome =
                switch way {
                case .group(let handle): try await (limit.map(handle.within) ?? handle).outcome(of: call)
                case .shards(let shards): try await (limit.map(shards.within) ?? shards).outcome(of: call)
                }
            return Outcome(value: try WireWriter.bytes(of: "\(outcome)"))
        }
    }
}

@_cdecl("lockstep_watch")
package func openWatch(_ handle: UInt64, _ after: UnsafePointer<lockstep_cursor>?) -> UInt64 {
    Handles.begin {
        let cursor = after.map { ChangeCursor($0.pointee) }
        let watch = ChangeWatch(try (Handles.opened(handle, as: "group") as OpenActor).group, after: cursor)
        return { Outcome(opened: watch) }
    }
}

@_cdecl("lockstep_next")
package func nextChange(_ handle: UInt64, _ timeout: Double) -> UInt64 {
    Handles.begin {
        let watch: any Watch = try Handles.opened(handle, as: "watch")
        guard let timeout = Duration(timeout: timeout) else { return { try await watch.next() } }
        return {
            let reading = Task.immediate { try await watch.next() }
            let alarm = Task {
                defer { reading.cancel() }
                try await sleep(for: timeout)
            }
            defer { alarm.cancel() }
            do {
                return try await withTaskCancellationHandler(
                    operation: { try await reading.value }, onCancel: reading.cancel)
            } catch is CancellationError where !Task.isCancelled {
                throw LockstepError(.timedOut, "The watch has seen no change within \(timeout). Wait again.")
            }
        }
    }
}
