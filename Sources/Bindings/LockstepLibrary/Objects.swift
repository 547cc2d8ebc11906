import CLockstepLibrary
import Lockstep
import LockstepObjects
import LockstepShards

/// A request for one replicated object. `lockstep_objects` explains the kinds.
private struct ObjectRequest: Sendable {
    private enum Kind: UInt32 { case read, commit, awaitTurn, leaveQueue }

    private static let stateBytesMax = 1 << 20
    /// The longest time for which a dead caller holds up an object, in milliseconds.
    private static let turnMax: UInt32 = 60_000

    private let kind: Kind
    private let key: String
    private let version: UInt64
    private let turn: Turn
    private let state: [UInt8]

    init(_ frame: Frame) throws {
        let head = frame.head
        guard let kind = Kind(rawValue: head.kind), let key = String(validating: frame.key, as: UTF8.self),
            head.ticket != 0, head.turn_milliseconds <= Self.turnMax, frame.state.count <= Self.stateBytesMax
        else {
            throw Misuse(
                "A frame has an unknown kind, a key that is not UTF-8, or a field out of its range. Correct it.")
        }
        self.kind = kind
        self.key = key
        version = head.version
        turn = Turn(ticket: head.ticket, length: .milliseconds(head.turn_milliseconds))
        state = frame.state
    }

    nonisolated(nonsending) func run(at objects: ReplicatedObject.Sharded, within timeout: Duration) async throws
        -> Verdict
    {
        let deadline = ContinuousClock.now + timeout
        while true {
            do {
                return try await send(to: objects[key].within(deadline - .now))
            } catch let error as LockstepError where error.code == .noAnswer && kind != .commit && .now < deadline {
                // A client repeats an update at another member, and leaves that to the caller of a query.
            }
        }
    }

    private nonisolated(nonsending) func send(to object: ReplicatedObject.KeyHandle) async throws -> Verdict {
        switch kind {
        case .read: return try await object.revision(unless: version).map(Verdict.stale) ?? .current
        case .commit where state.isEmpty: return try await object.remove(after: version, in: turn)
        case .commit: return try await object.commit(state, after: version, in: turn)
        case .awaitTurn: return .stale(try await object.wait { try await $0.revision(inTurnOf: turn.ticket) })
        case .leaveQueue:
            // A task of its own continues if the caller frees the operation.
            try await Task.immediate { try await object.leaveQueue(turn.ticket) }.value
            return .current
        }
    }

    /// Begins the request, and returns the means to wait for its end. A commit needs no task of its own.
    nonisolated(nonsending) func begin(at objects: ReplicatedObject.Sharded, within timeout: Duration) async -> ()
        async throws -> Verdict
    {
        guard kind == .commit, !state.isEmpty else {
            let task = Task.immediate { try await run(at: objects, within: timeout) }
            return { try await task.value }
        }
        do {
            let pending = try await objects[key].pipeline.commit(state, after: version, in: turn)
            return { try await pending.value }
        } catch {
            return { throw error }
        }
    }
}

extension Frame {
    /// Makes the answer to a request from its verdict or its error.
    fileprivate nonisolated(nonsending) init(answering request: nonisolated(nonsending) () async throws -> Verdict)
        async
    {
        do {
            switch try await request() {
            case .current: self.init(kind: LOCKSTEP_CURRENT)
            case .stale(let revision): self.init(kind: LOCKSTEP_STALE, version: revision.version, state: revision.state)
            case .queued: self.init(kind: LOCKSTEP_QUEUED)
            }
        } catch {
            let (code, message) = CResult.describe(error)
            self.init(kind: LOCKSTEP_FAILED, key: Array(code.utf8), state: Array(message.utf8))
        }
    }
}

@_cdecl("lockstep_objects")
package func askObjects(_ handle: UInt64, _ frames: lockstep_bytes) -> UInt64 {
    Handles.begin {
        let process: any Process = try Handles.opened(handle, as: "client or member")
        let requests = try [Frame](frames).map(ObjectRequest.init)
        guard !requests.isEmpty else { throw Misuse("There is no frame. Pass at least one request.") }
        return {
            let objects = try await process.replicatedObjects()
            var answers: [UInt8] = []
            if requests.count == 1 {
                // An awaited call saves a change of threads, and a cancellation ends its wait for a turn.
                await Frame { try await requests[0].run(at: objects, within: process.callTimeout) }.append(to: &answers)
            } else {
                var ends: [() async throws -> Verdict] = []
                for request in requests { ends.append(await request.begin(at: objects, within: process.callTimeout)) }
                for end in ends { await Frame { try await end() }.append(to: &answers) }
            }
            return Outcome(value: answers)
        }
    }
}
