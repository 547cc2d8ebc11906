/// The nodes that a joining node waits with, and waits for, until the first view forms.
public struct JoinProgress: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The names of the nodes that are here, including this one.
    public let present: [String]
    /// The value of ``NodeConfiguration/expecting``.
    public let expected: Int
    /// The names of the absent nodes that hold durable groups, as far as the data directories of the present ones tell.
    public let missing: [String]
    /// The address of the first seed, which gathers the first view, while no seed answers; otherwise nil.
    public internal(set) var awaitedSeed: String?

    /// Such as `1 of 3 nodes here (a). Durable groups wait for b, c; …`.
    public var description: String {
        (["\(present.count) of \(expected) nodes here (\(present.joined(separator: ", ")))."] + advice)
            .joined(separator: " ")
    }

    /// One sentence for each thing that the node waits for, with the next step.
    var advice: [String] {
        let holders =
            "Durable groups wait for \(missing.joined(separator: ", ")); if they are lost for good, see `lockstep log recover`."
        let seed = awaitedSeed.map {
            "The first seed, \($0), does not answer; if it is lost for good, put another first in `seeds` on all nodes."
        }
        return [missing.isEmpty ? nil : holders, seed].compactMap(\.self)
    }
}
