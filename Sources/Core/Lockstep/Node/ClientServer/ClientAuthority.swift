/// The node's decisions about the callers of a ``ClientServer``.
package struct ClientAuthority: Sendable {
    /// Returns true if the credentials of a name are revoked; nil while the node cannot tell.
    let isRevoked: @Sendable (_ name: String) -> Bool?
    /// Notes that the credentials of a name have connected.
    let noteUse: @Sendable (_ name: String) -> Void
    /// Carries out an operator's order; nil if the node has ended.
    let answer: @Sendable (AdminCommand, _ author: String) async -> AdminCommand.Answer?

    /// Begins a backup, which lasts until the result is released; nil if the node has ended.
    let beginBackup: @Sendable (_ author: String) -> Backup?

    typealias Backup = @Sendable (BackupRequest, _ reply: @escaping @Sendable (BackupReply) -> Void) -> Void

    /// The authority of a simulated node, which serves only the cluster key and takes no orders.
    package static let clusterKeyOnly = ClientAuthority(
        isRevoked: { _ in nil }, noteUse: { _ in }, answer: { _, _ in nil }, beginBackup: { _ in nil })
}
