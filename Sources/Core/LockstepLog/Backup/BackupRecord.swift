/// The part of a manifest that only the backup of a whole cluster has.
package struct BackupRecord: Sendable, Codable {
    /// The names of the nodes that had data directories.
    package let nodes: [String]
    /// The groups that the program did not host.
    package let dormantGroups: Set<String>
    /// The node from which each group was copied.
    package let sources: [String: String]
    /// The file of the backup for each file of a node's snapshots, by a text that identifies the contents.
    let copies: [String: String]
}
