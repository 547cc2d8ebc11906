/// Decides when a replica tells the other members that it does not wait for their acknowledgements.
///
/// Between hosts each acknowledgement costs a packet, and only the members whose callers wait need it at once. A member that begins to
/// wait has to say so, which costs a round trip. So a member that has had a caller stays impatient for some time.
struct Patience {
    /// The number of turns without a caller after which a member becomes patient.
    static let quietTurnsMin = 256

    private var turnsLeft = 0

    /// Notes a turn, and returns true if the member is patient after it.
    mutating func noteTurn(isAwaited: Bool) -> Bool {
        turnsLeft = isAwaited ? Self.quietTurnsMin : max(0, turnsLeft - 1)
        return turnsLeft == 0
    }
}
