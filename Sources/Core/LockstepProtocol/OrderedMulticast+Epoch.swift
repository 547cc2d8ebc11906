import LockstepFabric

// How an epoch ends: wedge, publish, go on delivering stable messages, and then deliver to the trim.
extension OrderedMulticast {
    /// The stage that the epoch has reached.
    enum EpochStage: Sendable {
        case running
        /// Nothing is sent or received any more.
        case wedged
        /// The position at which delivery ends is decided.
        case trimmed
    }

    /// Freezes the group, and returns how far this member has received: that never changes again. In a group with a canary it
    /// returns how far the canary got.
    ///
    /// The host publishes once more, and delivers messages that become stable until it learns the trim; with a canary
    /// it waits for the trim.
    package mutating func wedge() -> (position: UInt64, canary: ReceivedAtWedge.Canary) {
        if let atWedge { return atWedge }
        if stage == .running { stage = .wedged }
        let found = gate.hasCanary ? findCanary() : (row.received, .none)
        atWedge = found
        return found
    }

    /// Makes everything below the trim deliverable, and nothing else.
    ///
    /// - Throws: `ProtocolError.wrongTrim` if the trim is not between this member's delivered and received positions:
    ///   then the members disagree. Only without a total order may a member have delivered messages that others have
    ///   not received.
    package mutating func end(at trim: UInt64) throws(ProtocolError) {
        precondition(stage == .wedged, "a group must be wedged before it ends")
        guard cursor <= trim || delivery == .senders, trim <= row.received else { throw .wrongTrim(trim) }
        stage = .trimmed
        gate.open()
        stable = rules.contains(.drop) ? trim : row.received
    }

    /// Takes the message just after the trim, which every member has received and no member runs.
    package mutating func skipNext(_ body: (Message) -> Void) throws(ProtocolError) {
        precondition(stage == .trimmed, "what is left out is known when the epoch has ended")
        let trim = stable
        stable = row.received
        if let message = try next(), message.position == trim { body(message) }
        stable = trim
    }

    /// Visits, in order, the messages that a wedged group has received but not delivered. Other members may have
    /// delivered them: the trim decides how many count.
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
        while let round = try sources[sendingPlace].reader.nextRound(below: row.sent) {
            let sender = layout.me
            let position = position(round, sendingPlace)
            _ = sources[sendingPlace].reader.take(upTo: 1) {
                body(Message(sender: sender, position: position, payload: $0))
            }
        }
    }

    /// The position below which all messages are here, stable or not. They include all that any member has delivered.
    package var received: UInt64 { row.received }

    /// The position below which this member has delivered every message.
    package var delivered: UInt64 { cursor }

    /// Returns false if the trim may lie before another member's position: the group has a canary, and this member
    /// reported a lower position at the wedge.
    package func maySkip(to position: UInt64) -> Bool {
        guard gate.hasCanary, let atWedge else { return true }
        return position <= atWedge.position
    }

    /// Skips the messages already delivered by the member whose state this one was given. By then every member has
    /// received them.
    package mutating func skip(to position: UInt64, _ note: (Message) -> Void = { _ in }) throws(ProtocolError) {
        observe()
        let all = max(stable, position)
        stable = position
        gate.clear(below: position)
        while try take(upTo: .max, { note($1) }) > 0 {}
        stable = all
    }
}
