/// The nodes that a joining node waits with, and waits for, until the first view forms.
public struct JoinProgress: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The names of the nodes that are here, including this one.
    public let present: [String]
    /// The value of ``NodeConfiguration/expecting``.
    public let expected: Int
    /// The names of the absent nodes that hold durable groups, as far as the data directories of the present ones tell.
    public let missing: [String]
    /// The addresses of the voters that do not answer, as long as the other voters are no majority; otherwise empty.
    public package(set) var missingSeeds: [String] = []
    /// The names of the present nodes that are still members of a view that has lost its majority. No new cluster begins
    /// until they have left that view.
    public package(set) var withoutMajority: [String] = []
    /// Another reason why the nodes that are here found no cluster yet, such as seeds that differ. Nil at other times.
    public package(set) var obstacle: String?
    /// The reason why a running cluster does not admit the node yet: a quarantine, or a bad disk or link. Nil at other times.
    public package(set) var keptOut: String?

    package init(present: [String], expected: Int, missing: [String]) {
        self.present = present
        self.expected = expected
        self.missing = missing
    }

    /// Such as `1 of 3 nodes here (a). Durable groups wait for b, c: …`.
    public var description: String {
        if let keptOut { return keptOut }
        return (["\(present.count) of \(expected) nodes here (\(present.joined(separator: ", ")))."] + advice)
            .joined(separator: " ")
    }

    /// The advice for each thing that the node waits for. The step that loses nothing comes first.
    package var advice: [String] {
        let seeds = """
            More than half of the voters must answer, and \(missingSeeds.joined(separator: ", ")) do not: start those \
            nodes, or repair the network, including its MTU. If they are lost for good, start empty nodes at their addresses.
            """
        let members = """
            The nodes \(withoutMajority.joined(separator: ", ")) are in a view that has no majority. They leave it automatically \
            as soon as they reach a majority of the voters.
            """
        let holders = """
            Durable groups wait for \(missing.joined(separator: ", ")): start those nodes. Only if their data directories \
            are lost for good, see `lockstep log recover`.
            """
        return [(missingSeeds, seeds), (withoutMajority, members), (missing, holders)].filter { !$0.0.isEmpty }.map(\.1)
            + [obstacle].compactMap(\.self)
    }
}
