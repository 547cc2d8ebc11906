import Lockstep

/// The effect of a move on a target that exists.
@Wire
package enum MoveRule: Codable, Sendable {
    /// The target is removed.
    case replace
    /// The move fails, as with `RENAME_NOREPLACE`.
    case refuse
    /// The target gets the name of the source, as with `RENAME_EXCHANGE`.
    case exchange
}
