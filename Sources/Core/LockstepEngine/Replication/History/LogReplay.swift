/// Runs the log of a durable group in this process, with the code of this release. It only reads, and no effect is performed.
///
/// ```swift
/// let report = try await LogReplay(of: "inventory", in: ["data/a", "data/b"]).run { Inventory(actorSystem: $0) }
/// if let difference = report.difference { print(difference) }
/// ```
///
/// Each directory gets one replica. The replicas are compared with each other, and with the snapshots that they pass. Name one directory
/// twice to find an update that is not deterministic. The last updates of a log may never have been answered.
@_spi(Services)
public struct LogReplay: Sendable, Hashable, Codable {
    /// The group whose log runs.
    public var group: GroupID
    /// The data directories or backups. A running node may cut its log meanwhile, which the replay reports as damage.
    public var directories: [String]
    /// The version from which states are compared. Each replica begins at its last snapshot before it, or else at its oldest.
    public var from: UInt64 = 0
    /// The last version that runs; nil for the last one that all directories have.
    public var until: UInt64?
    /// The number of updates between two comparisons of the replicas. Each comparison hashes their whole states.
    public var comparisonInterval: UInt64 = 1

    /// Describes a replay of all that the directories keep.
    public init(of group: GroupID, in directories: [String], until: UInt64? = nil) {
        self.group = group
        self.directories = directories
        self.until = until
    }

    /// The result of a replay.
    public struct Report: Sendable, Hashable {
        /// The version of the last update that has run.
        public let version: UInt64
        /// The ``GroupStatus/stateHash`` of each directory's replica at that version.
        public let stateHashes: [UInt64]
        /// The first difference; nil if all comparisons have found equal states.
        public let difference: Difference?
    }

    /// A state that differs from the replica of the first directory.
    public struct Difference: Sendable, Hashable, CustomStringConvertible {
        /// The directory of the state that differs.
        public let directory: String
        /// True if the state is a snapshot: the member that wrote it had another state than the replay has.
        public let isSnapshot: Bool
        /// The updates among which the difference arose. The range begins at 0 if the states were never found equal.
        public let versions: ClosedRange<UInt64>
        /// The name of the method, if the range has one update and that calls one.
        public let method: String?
        /// The stored properties that differ.
        public let properties: [String]

        /// Such as `The replica of "b" differs in "stock" since version 7, a call of "ship(_:of:)".`
        public var description: String {
            let first = versions.lowerBound
            let last = versions.upperBound
            let names = properties.map { "\"\($0)\"" }.joined(separator: ", ")
            let since = first == last ? "version \(last)" : "one of the versions \(first) to \(last)"
            let call = method.map { ", a call of \"\($0)\"" } ?? ""
            return
                "\(isSnapshot ? "A snapshot" : "The replica") of \"\(directory)\" differs in \(names) since \(since)\(call)."
        }
    }
}
