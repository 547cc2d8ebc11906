/// Two replicas that are not equal any more.
public struct Divergence: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The member whose replica differs from this node's.
    public let member: String
    /// The updates among which the difference arose: before them the replicas were equal.
    public let versions: ClosedRange<UInt64>
    /// The stored properties that differ, as far as they can be identified.
    public let properties: [String]

    /// The name under which the check of determinism lists the results of updates among the properties.
    package static let results = "lockstep.results"

    /// Such as `the replica of b differs in "stock" since one of the updates 1 to 1024`.
    public var description: String {
        let names = properties.isEmpty ? "" : " in " + properties.map { "\"\($0)\"" }.joined(separator: ", ")
        return "the replica of \(member) differs\(names) since one of the updates \(versions.lowerBound) to "
            + "\(versions.upperBound)"
    }
}
