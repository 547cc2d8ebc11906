import Lockstep
import NIOCore
import NIOPosix

/// Sends requests to all parties of a ``Committee``, and accepts a reply when f + 1 of them have signed it.
///
/// ```swift
/// let client = try await CommitteeClient<Ledger>(of: committee)
/// let number = try await client.send("Ann pays Bob 5", signedBy: key)
/// ```
///
/// The client needs no cluster key, and trusts no single party. It connects in the background, and sends a request again until it is answered.
public final class CommitteeClient<Machine: AgreedMachine>: Sendable {
    private let parameters: CommitteeParameters
    private let calls: NIOLoopBound<OpenCalls>

    /// Creates a client.
    ///
    /// - Throws: ``ByzantineError/Code/invalidConfiguration`` if the committee is not valid.
    public init(of committee: Committee) async throws {
        try committee.check()
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        parameters = CommitteeParameters(committee)
        calls = try await loop.submit { NIOLoopBound(OpenCalls(committee, on: loop), eventLoop: loop) }.get()
    }

    deinit { close() }

    /// Runs a request once, and returns its reply.
    ///
    /// One key has one request under way at a time, in one process. Use several keys for requests side by side. The requests of a key are
    /// numbered by the wall clock, so after a restart that clock must not be earlier than before.
    ///
    /// - Parameters:
    ///   - request: The request.
    ///   - key: The key of one of ``Committee/clients``.
    ///   - timeout: The longest wait.
    /// - Throws: ``ByzantineError``, or `CancellationError`. After a timeout or a cancellation the request may still run, but not after the
    ///   key's next request.
    public func send(_ request: Machine.Request, signedBy key: PrivateKey, within timeout: Duration = .seconds(30))
        async throws -> Machine.Reply
    {
        let client = key.publicKey.bytes
        guard parameters.clients.contains(client) else {
            throw ByzantineError(
                .notSent,
                "The committee has no client with the key \(key.publicKey). Add the key to `clients` everywhere.")
        }
        // For either cause, the caller learns that the request was not sent.
        guard let body = try? WireWriter.bytes(of: request), body.count <= CommitteeParameters.bodyBytesMax else {
            throw ByzantineError(
                .notSent,
                "The request cannot be encoded in \(CommitteeParameters.bodyBytesMax) bytes. Send a smaller request."
            )
        }
        try Task.checkCancellation()
        var signed = SignedRequest(
            client: client, number: try RequestNumbers.begin(for: client, in: parameters), body: body)
        defer { RequestNumbers.end(for: client, in: parameters) }
        signed.signature = Cryptography.signing(with: key)(parameters.text(of: signed.statement))
        let promise = calls.eventLoop.makePromise(of: [UInt8]?.self)
        let deadline = timeout.deadline
        calls.eventLoop.execute { [calls, signed] in calls.value.begin(signed, of: key, deadline: deadline, promise) }
        let reply = try await withTaskCancellationHandler {
            try await promise.futureResult.get()
        } onCancel: { [calls, signed] in
            calls.eventLoop.execute { calls.value.cancel(signed) }
        }
        // The error below covers a reply that cannot be decoded.
        guard let reply, let value: Machine.Reply = try? WireReader.value(in: reply) else {
            throw ByzantineError(
                .undecodable,
                """
                Either the parties cannot decode the request, or the request has run, and its reply is of another type or above \
                \(CommitteeParameters.bodyBytesMax) bytes. Use the machine that the parties run, and keep its replies small.
                """
            )
        }
        return value
    }

    /// Ends the connections. Requests that are under way throw ``ByzantineError/Code/closed``.
    public func close() { calls.eventLoop.execute { [calls] in calls.value.close() } }
}
