import LockstepFabric

// How an epoch ends: wedge, publish, go on delivering what all members hold, and then deliver to the trim.
extension OrderedMulticast {
    /// How much of the epoch is over.
    enum EpochStage: Sendable {
        case running
        /// Nothing is sent or received any more.
        case wedged
        /// The position at which delivery ends is decided.
        case trimmed
    }

    /// Freezes the shard, and returns how far this member has received: that never changes again. In a shard with a canary it
    /// returns how far that one got.
    ///
    /// The host publishes once more, and delivers what becomes stable until it learns the trim; with a canary it waits for the trim.
    package mutating func wedge() -> (position: UInt64, canary: ReceivedAtWedge.Canary) {
        if let atWedge { return atWedge }
        if stage == .running { stage = .wedged }
        let found = canary == nil ? (line.received, .none) : findCanary()
        atWedge = found
        return found
    }

    /// Makes everything below the trim deliverable, and nothing else.
    ///
    /// - Throws: `ProtocolError.wrongTrim` if the trim does not lie between what this member has delivered and what it has received: then
    ///   the members do not agree. Only without a total order may a member have delivered what others have not received.
    package mutating func end(at trim: UInt64) throws(ProtocolError) {
        precondition(stage == .wedged, "a shard must be wedged before it ends")
        guard cursor <= trim || delivery == .senders, trim <= line.received else { throw .wrongTrim(trim) }
        (stage, cleared) = (.trimmed, .max)
        stable = rules.contains(.drop) ? trim : line.received
    }

    /// Takes the message behind the trim, which every member has received, and none runs.
    package mutating func skipNext(_ body: (Message) -> Void) throws(ProtocolError) {
        precondition(stage == .trimmed, "what is left out is known when the epoch has ended")
        let trim = stable
        stable = line.received
        if let message = try next(), message.position == trim { body(message) }
        stable = trim
    }

    /// Reads what a wedged shard has received and not delivered, in its order. Other members may have delivered it: the trim says
    /// how much of it counts.
    package func forEachUndelivered(_ body: (Message) -> Void) throws(ProtocolError) {
        var messages: [(position: UInt64, sender: Int, bytes: [UInt8])] = []
        for (place, source) in sources.enumerated() {
            var reader = source.reader
            while let round = try reader.nextRound(below: source.filled), position(round, place) < received {
                _ = reader.take(upTo: 1) { messages.append((position(round, place), source.member, Array($0))) }
            }
        }
        try checkPlace()
        for message in messages.sorted(by: { $0.position < $1.position }) {
            message.bytes.withUnsafeBytes {
                body(Message(sender: message.sender, position: message.position, payload: $0))
            }
        }
    }

    /// Hands back this node's own messages that were not delivered, in their order: they are to be sent again in the
    /// next view. To be called when ``next()`` has returned nil after ``end(at:)``.
    package mutating func takeDropped(_ body: (Message) -> Void) throws(ProtocolError) {
        precondition(stage == .trimmed, "what is dropped is known when the epoch has ended")
        guard let sendingPlace else { return }
        while let round = try sources[sendingPlace].reader.nextRound(below: line.sent) {
            let (sender, position) = (layout.me, position(round, sendingPlace))
            _ = sources[sendingPlace].reader.take(upTo: 1) {
                body(Message(sender: sender, position: position, payload: $0))
            }
        }
    }

    /// The position below which all messages are here, stable or not. They include all that any member has delivered.
    package var received: UInt64 { line.received }

    /// Everything below has been delivered here.
    package var delivered: UInt64 { cursor }

    /// False if the trim may lie before a position of another member: the final of a shard with a canary does not cover it.
    package func maySkip(to position: UInt64) -> Bool { canary == nil || position <= atWedge?.position ?? .max }

    /// Passes over what another member has delivered already, whose state this one has been given. By then every member
    /// has received it.
    package mutating func skip(to position: UInt64) throws(ProtocolError) {
        observe()
        let all = max(stable, position)
        (stable, cleared) = (position, max(cleared, position))
        while try take(upTo: .max, { _, _ in }) > 0 {}
        stable = all
    }
}
