// The messages about a group's effects that its members send in the group's order.

extension CallArguments {
    /// Begins a call that an update has left: a timer, or a call of another group.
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

    /// Returns the message that a call of another group, or an external effect, is done or has failed for good.
    static func ofDone(_ done: DoneEffect, stamp: Int64) throws -> CallArguments {
        var message = CallArguments()
        message.begin(CallHeader(.done, stamp: stamp))
        try message.add(done)
        return message
    }
}

/// The outcome of an outbox entry.
struct DoneEffect: Codable, Sendable {
    let place: EffectID.Place
    /// The reason why the effect did not run, or the target's error; nil on success.
    let failure: String?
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
