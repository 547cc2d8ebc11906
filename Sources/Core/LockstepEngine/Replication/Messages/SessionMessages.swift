/// The identity of a client's update, shared by all attempts at it. It travels before the baggage of the call.
///
/// | bytes | content |
/// | --- | --- |
/// | 0–15 | the session: the version at which it was opened, and the client's number |
/// | 16–23 | the number of the update in its session, from 0 |
/// | 24–31 | below this, the client has the outcomes, or does not wait for them any more |
/// | 32–39 | the update that has to run before this one; this one itself if there is none |
@Wire
package struct ClientCallID: Sendable, Hashable, Codable {
    static let size = 40

    package let session: SessionKey
    package let sequence: UInt64
    package let settled: UInt64
    let previous: UInt64

    /// - Parameter previous: Another update that has to run before, if there is one.
    package init(session: SessionKey, sequence: UInt64, settled: UInt64, after previous: UInt64? = nil) {
        self.session = session
        self.sequence = sequence
        self.settled = settled
        self.previous = previous ?? sequence
    }

    /// Reads the ID at the start of the bytes; nil if no correct member could have written it.
    init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count >= Self.size else { return nil }
        func word(_ index: Int) -> UInt64 {
            UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 8 * index, as: UInt64.self))
        }
        session = SessionKey(opened: word(0), nonce: word(1))
        sequence = word(2)
        settled = word(3)
        previous = word(4)
        guard isPossible else { return nil }
    }

    /// False if its numbers contradict each other.
    package var isPossible: Bool { settled <= previous && previous <= sequence }

    func writeFixed(to writer: inout WireWriter) {
        for word in [session.opened, session.nonce, sequence, settled, previous] { writer.writeFixed(word) }
    }
}

/// The caller that an actor sees in place of a session. A caller has a session with each shard, and must look the same in all shards.
package enum SessionCaller: Codable, Sendable {
    case client(SessionKey)
    /// A member that has no replica of the shard.
    case member(CallerContext)
}

/// An event of a session, in the order of its group.
package enum SessionRecord: Codable, Sendable {
    /// A client opens a session, which ends after `timeout` nanoseconds of silence.
    case open(nonce: UInt64, timeout: Int64, caller: SessionCaller? = nil)
    /// The session's client is alive.
    case alive(SessionKey)
    /// The client no longer needs the session.
    case close(SessionKey)
    /// The client was heard `heard` times, and then stayed silent for the session's timeout; or the session is of a
    /// former history.
    case due(SessionKey, heard: UInt64)
    /// A caller asks for the outcome of an update that its client has given up. The update does not run from here on.
    case withdraw(SessionKey, sequence: UInt64)
}

extension CallArguments {
    /// The message of a client's update; the arguments are encoded already.
    package static func ofClient(
        _ method: UInt32, _ id: ClientCallID, baggage: [UInt8], arguments: [UInt8],
        stamp: Int64, lent memory: UnsafeMutableRawBufferPointer = .init(start: nil, count: 0)
    ) -> CallArguments {
        var call = CallArguments(lent: memory)
        let size = ClientCallID.size + baggage.count
        call.begin(CallHeader(.clientCall, method: method, baggageSize: size, stamp: stamp))
        call.withWriter { id.writeFixed(to: &$0) }
        call.add(encodedBytes: baggage)
        call.add(encodedBytes: arguments)
        return call
    }

    /// Returns the message for a session event.
    package static func ofSession(_ record: SessionRecord, stamp: Int64) throws -> CallArguments {
        var message = CallArguments()
        message.begin(CallHeader(.session, stamp: stamp))
        try message.add(record)
        return message
    }
}
