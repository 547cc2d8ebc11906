// A member may screen each message before it counts as received. A message that one member refuses never becomes
// stable, so no member runs it, and it lies behind every trim to which that member contributes.
extension OrderedMulticast {
    /// The progress of a member that screens the messages of its group.
    struct Screening {
        /// One reader for each sender, ahead of the one that delivers.
        var readers: [RingReader] = []
        /// The position of the first message that was refused; `.max` if none was.
        var refused = UInt64.max
        /// The copy of the message at hand.
        var bytes: [UInt8] = []
    }

    /// Receives only messages that ``screen(_:)`` has accepted. To be called before the first turn.
    package mutating func beginScreening() {
        if rules.contains(.screen) {
            screening.readers = sources.map(\.reader)
            screened = 0
        }
    }

    /// True if rounds were filled that ``screen(_:)`` has still to read.
    var owesScreening: Bool { screened < screening.refused && stage == .running && screened < filledPrefix }

    /// Passes the messages that ``observe()`` has found to `accepts`, and receives all before the first one refused.
    ///
    /// - Parameter accepts: Receives only messages that precede every message that it has refused.
    package mutating func screen(_ accepts: (Message) -> Bool) throws(ProtocolError) {
        guard owesScreening else { return }
        // This member reads its own ring before it is published, and nulls may have filled the rounds behind its last record.
        if isSender, rules.contains(.endMarker) { writer.writeEndMarker() }
        for place in sources.indices {
            while let position = try copyNext(of: place) {
                let sender = sources[place].member
                let isAccepted = screening.bytes.withUnsafeBytes {
                    accepts(Message(sender: sender, position: position, payload: $0))
                }
                if !isAccepted { screening.refused = position }
            }
        }
        screened = min(filledPrefix, screening.refused)
        row.received = screened
        stable = others.reduce(screened) { min($0, count($1.received)) }
    }

    /// Copies the next message of a sender, and returns its position; nil if there is none before the refused one.
    private mutating func copyNext(of place: Int) throws(ProtocolError) -> UInt64? {
        var reader = screening.readers[place]
        defer { screening.readers[place] = reader }
        let round: UInt64?
        do {
            round = try reader.nextRound(below: sources[place].filled)
        } catch {
            try checkPlace()
            throw error
        }
        guard let round, position(round, place) < screening.refused else { return nil }
        _ = reader.take(upTo: 1) { screening.bytes.replaceSubrange(0..., with: $0) }
        try checkPlace()
        return position(round, place)
    }
}
