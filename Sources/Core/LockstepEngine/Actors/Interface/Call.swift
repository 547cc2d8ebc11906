/// A call that has its place among this node's calls, and whose result is still to come.
///
/// ```swift
/// var calls: [Call<Int>] = []
/// for bolt in bolts { calls.append(try await inventory.pipeline.receive(1, of: bolt)) }
/// for call in calls { total += try await call.value }
/// ```
///
/// A caller that does not need the result may discard the call.
public struct Call<Value>: Sendable {
    @usableFromInline let reply: PendingReply
    private let way: Way

    private enum Way: Sendable {
        case member(SendQueue)
        /// A call by key, which a task of `LockstepShards` answers.
        case routed
        /// A client's call, whose result arrives encoded.
        case client(ClientResults<Value>)
    }

    @usableFromInline
    init(_ reply: PendingReply, through queue: SendQueue) {
        self.reply = reply
        way = .member(queue)
    }

    @usableFromInline
    package init(routed reply: PendingReply) {
        self.reply = reply
        way = .routed
    }

    init(_ update: ClientUpdate, decode: @escaping @Sendable ([UInt8]) throws -> Value) {
        reply = update.reply
        way = .client(ClientResults(update, decode))
    }

    /// The identity of the call. Nil in a client; there, the error for an unknown outcome carries the identity.
    public var id: CallID? { reply.id.map { CallID(.member($0)) } }

    /// True if ``value`` is available without waiting.
    public var isDone: Bool { reply.isAnswered }
}

extension Call where Value: Sendable {
    /// The result of this node's replica, or of a client's member.
    ///
    /// Cancelling a task that waits here ends the call for every task that waits for it, with
    /// ``LockstepError/Code/outcomeUnknown``; it may be executed all the same.
    ///
    /// - Throws: The method's error, or a ``LockstepError``.
    @inlinable
    public nonisolated(nonsending) var value: Value {
        get async throws {
            if reply.isAnswered, hasOwnResult { return try reply.outcome() }
            return try await awaited
        }
    }

    /// True if the reply holds the result itself, instead of a client's answer.
    @usableFromInline var hasOwnResult: Bool {
        if case .client = way { false } else { true }
    }

    @usableFromInline
    nonisolated(nonsending) var awaited: Value {
        get async throws {
            switch way {
            case .member(let queue): try await queue.outcome(of: reply)
            case .routed: try await reply.value()
            case .client(let results): try results.decode(try await results.update.result())
            }
        }
    }
}

/// A client's update, with the function that decodes its results.
final class ClientResults<Value>: Sendable {
    let update: ClientUpdate
    let decode: @Sendable ([UInt8]) throws -> Value

    init(_ update: ClientUpdate, _ decode: @escaping @Sendable ([UInt8]) throws -> Value) {
        self.update = update
        self.decode = decode
    }
}
