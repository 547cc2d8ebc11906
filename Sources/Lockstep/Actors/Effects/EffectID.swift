/// The identifier of work that an update has left for later: a timer, a call of another group, or an external effect.
///
/// No other effect gets the same identifier, not even after a restore or in a new cluster. So a receiver can use the
/// identifier to detect an effect that arrives twice.
public struct EffectID: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The group whose update requested the effect.
    public let group: GroupID
    let place: Place

    /// The ``UpdateContext/history`` of the update that requested the effect.
    public var history: HistoryID? { place.history }
    /// The ``UpdateContext/version`` of the update that requested the effect.
    public var version: UInt64 { place.version }
    /// The effect's index among the effects of its update, from 0.
    public var index: Int { place.index }

    /// A text form, such as `orders/3f2504e04f8941d3/812/0`: the group, the history, the version and the index.
    public var description: String { "\(group)/\(place)" }

    /// The point in its group's history at which an effect was requested.
    struct Place: Sendable, Hashable, Codable, Comparable, CustomStringConvertible {
        let version: UInt64
        let index: Int
        var history: HistoryID?

        var description: String { history.map { "\($0)/\(version)/\(index)" } ?? "\(version)/\(index)" }

        /// Compares two places of one state. A new history continues the versions of the state that it begins with.
        static func < (one: Place, other: Place) -> Bool {
            (one.version, one.index) < (other.version, other.index)
        }
    }
}

/// A call of another group, or an external effect, that has failed for good, with the reason.
public struct EffectFailure: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The identifier of the call or effect that failed.
    public let id: EffectID
    /// The error's description, cut to 512 bytes.
    public let reason: String

    /// A text form, such as `orders/3f2504e04f8941d3/812/0: insufficientFunds`.
    public var description: String { "\(id): \(reason)" }

    /// Returns the error's description, cut so that the smallest ring can carry it.
    static func reason(of error: any Error) -> String { String(decoding: "\(error)".utf8.prefix(512), as: UTF8.self) }
}
