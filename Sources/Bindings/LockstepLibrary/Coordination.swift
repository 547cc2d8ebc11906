import Lockstep
import LockstepCoordination
import Synchronization

/// A lock or an office that the caller has. A task waits inside the scoped form, because only that form notices a loss.
private final class OpenHold: Resource {
    typealias Scope =
        @Sendable (Coordination, _ timeout: Duration?, _ body: @escaping @Sendable (FencingToken) async throws -> Void)
        async throws -> Void

    private struct Grant {
        let token: UInt64
        let coordination: Coordination
    }

    private let name: String
    private let granted = PendingReply(onCancel: .ends)
    /// The body waits for this reply, so the reply fails when a loss cancels the body.
    private let released = PendingReply(onCancel: .ends)
    /// The body also waits for this reply, because the caller's code runs until the caller closes the hold, even after a loss.
    private let closed = PendingReply(onCancel: .waitsOn)
    private let task: Task<Void, any Error>

    private init(_ name: String, _ process: any Process, _ timeout: Duration?, _ scope: @escaping Scope) {
        self.name = name
        task = Task.detached { [granted, released, closed] in
            do {
                try await process.coordinate(name, timeout: timeout) { coordination, timeout in
                    try await scope(coordination, timeout) { token in
                        granted.succeed(Grant(token: token.value, coordination: coordination))
                        // The scope itself throws the error of a loss.
                        try? await released.value(as: Void.self)
                        try await closed.value(as: Void.self)
                    }
                }
            } catch {
                granted.fail(error)
                throw error
            }
        }
    }

    static func acquire(_ name: String, _ handle: UInt64, _ timeout: Double, _ scope: @escaping Scope) throws
        -> Operation.Body
    {
        let process: any Process = try Handles.opened(handle, as: "client or member")
        return {
            let hold = OpenHold(name, process, Duration(timeout: timeout), scope)
            do {
                return Outcome(opened: hold, number: try await hold.granted.value(as: Grant.self).token)
            } catch {
                hold.closed.succeed(())
                hold.task.cancel()
                throw error
            }
        }
    }

    /// True if the hold has ended. It looks at the clock, because the watch of a process that was stopped runs late.
    var hasEnded: Bool {
        // A hold whose grant has failed counts as ended. The operation that has asked for the hold reports the error.
        released.isAnswered || (try? granted.outcome(as: Grant.self))?.coordination.hasLostAll != false
    }

    /// Returns when the hold is released, and throws as soon as it is lost.
    func untilEnded() async throws {
        // A task of its own waits, because cancelling a wait for `released` would end the hold.
        let reply = PendingReply(onCancel: .ends)
        Task.detached { [released, name] in
            do { reply.succeed(try await released.value(as: Void.self)) } catch {
                reply.fail(LockstepError.lost(name))
            }
        }
        try await reply.value(as: Void.self)
    }

    func close() async throws {
        released.succeed(())
        closed.succeed(())
        try await task.value
    }
}

private final class LeaderWatch: Watch {
    private let position: Mutex<Election.Leaders.Iterator>

    init(_ election: Election) { position = Mutex(election.leaders.makeAsyncIterator()) }

    func next() async throws -> Outcome {
        var next = position.withLock { $0 }
        guard let leader = try await next.next() else { throw CancellationError() }
        var outcome = try Outcome(leader)
        outcome.whenRead = { [self, next] in position.withLock { $0 = next } }
        return outcome
    }
}

extension Outcome {
    fileprivate init(_ leader: Leader?) throws {
        self.init(value: try WireWriter.bytes(of: leader?.name), number: leader?.term.value ?? 0)
    }
}

@_cdecl("lockstep_lock")
package func acquireLock(_ process: UInt64, _ name: UnsafePointer<CChar>?, _ timeout: Double) -> UInt64 {
    Handles.begin {
        let name = try String(text: name)
        return try OpenHold.acquire(name, process, timeout) {
            try await $0.lock(name).withLock(timeout: $1, $2)
        }
    }
}

@_cdecl("lockstep_campaign")
package func campaign(
    _ process: UInt64, _ office: UnsafePointer<CChar>?, _ candidate: UnsafePointer<CChar>?, _ timeout: Double
) -> UInt64 {
    Handles.begin {
        let office = try String(text: office)
        let candidate = try String(text: candidate)
        return try OpenHold.acquire(office, process, timeout) {
            try await $0.election(office).whileLeader(as: candidate, timeout: $1, $2)
        }
    }
}

@_cdecl("lockstep_is_held")
package func isHeld(_ handle: UInt64) -> Int32 {
    (Handles[handle]?.result?.outcome.opened as? OpenHold)?.hasEnded == false ? 1 : 0
}

@_cdecl("lockstep_until_ended")
package func awaitEndOfHold(_ handle: UInt64) -> UInt64 {
    Handles.begin {
        let hold: OpenHold = try Handles.opened(handle, as: "hold")
        return {
            try await hold.untilEnded()
            return Outcome()
        }
    }
}

@_cdecl("lockstep_leader")
package func askForLeader(_ handle: UInt64, _ office: UnsafePointer<CChar>?) -> UInt64 {
    Handles.begin {
        let process: any Process = try Handles.opened(handle, as: "client or member")
        let office = try String(text: office)
        return {
            let leader = try await process.coordinate(office, timeout: nil) { coordination, _ in
                try await coordination.election(office).leader
            }
            return try Outcome(leader)
        }
    }
}

@_cdecl("lockstep_watch_leaders")
package func watchLeaders(_ handle: UInt64, _ office: UnsafePointer<CChar>?) -> UInt64 {
    Handles.begin {
        let process: any Process = try Handles.opened(handle, as: "client or member")
        let office = try String(text: office)
        return {
            try await process.coordinate(office, timeout: nil) { coordination, _ in
                Outcome(opened: LeaderWatch(coordination.election(office)))
            }
        }
    }
}

@_cdecl("lockstep_barrier")
package func waitAtBarrier(_ handle: UInt64, _ name: UnsafePointer<CChar>?, _ parties: Int, _ timeout: Double) -> UInt64
{
    Handles.begin {
        let process: any Process = try Handles.opened(handle, as: "client or member")
        let name = try String(text: name)
        return {
            Outcome(
                number: try await process.coordinate(name, timeout: Duration(timeout: timeout)) {
                    try await $0.barrier(name, parties: parties).wait(timeout: $1)
                })
        }
    }
}
