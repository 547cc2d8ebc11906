// The messages about a group's effects that its members send in the group's order.

extension CallArguments {
    /// Begins the message for work that an update has left: a timer, or calls of another group.
    mutating func begin(_ kind: CallHeader.Kind, _ method: UInt32, origin: some Codable & Sendable, stamp: Int64) throws
    {
        var baggage = WireWriter()
        try baggage.write(origin)
        begin(CallHeader(kind, method: method, baggageSize: baggage.count, stamp: stamp))
        withWriter { writer in baggage.withBytes { writer.writeRaw($0) } }
    }

    /// Wraps a message that is already encoded.
    init(message: [UInt8]) {
        self.init()
        add(encodedBytes: message)
    }

    /// Returns the message that a timer is due. Replicas run the call that they hold; the message repeats it for the
    /// ``ArgumentScreen``, without its arguments if it would exceed `sizeMax` bytes.
    static func ofTimer(_ place: EffectID.Place, call: [UInt8], stamp: Int64, sizeMax: Int) throws -> CallArguments {
        var message = CallArguments()
        try message.begin(.timer, call.withUnsafeBytes { CallHeader($0) }?.method ?? 0, origin: place, stamp: stamp)
        let arguments = call.dropFirst(CallHeader.size)
        if message.byteCount + arguments.count <= sizeMax { message.add(encodedBytes: Array(arguments)) }
        return message
    }

    /// Returns the message with the next calls of one group to another. A single call needs no batch.
    static func ofForwarded(_ calls: [Outbox.Call], from group: GroupID, wantsResults: Bool) throws -> CallArguments {
        let first = calls[0]
        let later = calls.dropFirst()
        let origin = ForwardedCalls.Origin(
            id: EffectID(group: group, place: first.place), incarnation: first.incarnation,
            later: later.isEmpty
                ? nil : later.flatMap { [$0.place.version - first.place.version, UInt64($0.place.index)] },
            wantsResults: wantsResults || calls.contains { $0.isOfKeys == true } ? true : nil)
        var message = CallArguments()
        try message.begin(
            .forwarded, later.isEmpty ? first.call.method : RuntimeMethod.batch, origin: origin,
            stamp: calls[calls.count - 1].time)
        if later.isEmpty {
            message.add(encodedBytes: first.call.arguments)
        } else {
            message.add(encoded: calls.reduce(into: CallList()) { $0.append($1.call) }.calls)
        }
        return message
    }

    /// Returns the message that calls of another group, or an external effect, are done or have failed for good.
    static func ofDone(_ done: DoneEffect, stamp: Int64) throws -> CallArguments {
        var message = CallArguments()
        message.begin(CallHeader(.done, stamp: stamp))
        try message.add(done)
        return message
    }
}

/// The end of an external effect, or of the calls to one group up to a place.
@Wire
struct DoneEffect: Codable, Sendable {
    let place: EffectID.Place
    /// The reason why the effect at `place` has failed; nil on success.
    var failure: String?
    /// The group that was called; nil for an external effect.
    var target: GroupID?
    /// The outcomes of the calls, except for those that have returned nothing that the source wants.
    var outcomes: [PlacedOutcome]?
}

/// The outcome of a call of another group.
@Wire
struct PlacedOutcome: Codable, Sendable, Equatable {
    let place: EffectID.Place
    let outcome: EncodedOutcome
}

/// The argument of ``RuntimeMethod/notice``, in a timer or in a call of another group.
@Wire
enum RuntimeNotice: Codable, Sendable {
    /// A call that a shard had postponed has ended.
    case outcome(PlacedOutcome)
    /// It is time to ask the receivers of the postponed calls.
    case inquiriesDue
    /// A sender asks whether its postponed calls may have been lost.
    case inquiry(sender: GroupID, ticket: Int64)
    /// A receiver may have lost the calls of a receipt.
    case lost(PostponedCalls.Receipt)
    /// The handler for an outcome is due, because a skipped message has not run it.
    case missedOutcome(PlacedOutcome)
    /// The handler for the end of a session is due, for the same reason.
    case missedEnd(SessionKey)

    var call: EncodedCall { EncodedCall(method: RuntimeMethod.notice, arguments: WireWriter.bytes(ofPlain: self)) }
}

/// The group that waits for the outcome of a call which a shard has postponed.
@Wire
package struct ReturnAddress: Codable, Sendable {
    let id: EffectID
    let wantsResult: Bool
}

/// The caller of the running update.
package enum CallOrigin {
    /// A task of a member or a client.
    case task
    case timer
    /// The timer of a key. Unlike the timer of a group, it can always wait, so a full outbox may refuse it as it refuses a task.
    case timerOfKey
    case group(ReturnAddress)

    var isTask: Bool { if case .task = self { true } else { false } }

    var isTimerOfKey: Bool { if case .timerOfKey = self { true } else { false } }
}

extension CallHeader {
    /// Decodes the arguments of a message about a session or a completed effect.
    func content<Value: Codable & Sendable>(of payload: UnsafeRawBufferPointer) throws -> Value {
        try WireReader.value(in: arguments(in: payload))
    }

    /// Returns the origin of a forwarded call, or the place of a timer.
    func origin<Origin: Codable & Sendable>(of payload: UnsafeRawBufferPointer) throws -> Origin {
        try WireReader.value(in: baggage(in: payload))
    }
}
