/// The clients of a sharded actor that is `ClientAware`, as its map records them.
///
/// A client's identity has the form of a session's key, with a number in place of the version. The numbers are consecutive, so the
/// ended clients take at most one range more than there are living clients.
struct ClientRoster: Codable, Sendable {
    /// The number of all clients whose ends the map does not report. It is above the version of any real session.
    static let unlisted: UInt64 = 1 << 62

    private var lastNumber = ClientRoster.unlisted
    /// The identity of each living client, by its session with the map.
    private var identities: [SessionKey: SessionKey] = [:]

    /// The numbers of the clients that may not call any more.
    var ended: [Range<UInt64>] {
        let living = RangeSet(identities.values.map { $0.opened..<$0.opened + 1 })
        return Array(RangeSet(Self.unlisted..<lastNumber + 1).subtracting(living).ranges)
    }

    /// Returns the identity for a session with the map, and lists the session if it is new.
    mutating func enroll(_ session: SessionKey) -> SessionKey {
        if let identity = identities[session] { return identity }
        lastNumber += 1
        let identity = SessionKey(opened: lastNumber, nonce: session.nonce)
        identities[session] = identity
        return identity
    }

    /// Removes a session with the map, and returns its identity; nil if the session was not listed.
    mutating func remove(_ session: SessionKey) -> SessionKey? { identities.removeValue(forKey: session) }
}
