import FoundationEssentials
import LockstepShards

/// The users that a store had at the end of a backup, on their way into a restore to an earlier moment.
///
/// A restore must not readmit a user who was deleted later, nor bring back a password. So the restore leaves this value in a file of each
/// data directory, and a node applies it before its port opens.
@Wire
package struct RestoredUsers: Codable, Sendable {
    private let users: [User]
    /// A random number, by which the first node's change is not repeated by a later node.
    private let restore: UInt64

    /// The type of the groups whose logs have the users.
    package static let shardType = "\(StoreShard.self)"

    package init(_ users: [User]) {
        self.users = users
        restore = .random(in: .min ... .max)
    }

    /// Returns the name of the file that has the encoded users of a namespace.
    package static func fileName(of namespace: String) -> String {
        "restored-users-\(ByteString(namespace).withBytes { StableHash.of($0) })"
    }

    /// Gives a namespace the users that a restore has left in a data directory, if there are any. It waits until shard 0 serves.
    package static func apply(in directory: String, to namespace: Namespace, while isRunning: @Sendable () -> Bool)
        async throws
    {
        let path = "\(directory)/\(fileName(of: namespace.name))"
        guard FileManager.default.fileExists(atPath: path) else { return }
        let restored: RestoredUsers = try WireReader.value(in: Array(Data(contentsOf: URL(filePath: path))))
        while true {
            do {
                _ = try await namespace.changeServerSettings { settings in
                    guard settings.lastRestore != restored.restore else { return }
                    settings.users = restored.users
                    settings.lastRestore = restored.restore
                }
                return try FileManager.default.removeItem(atPath: path)
            } catch let error as LockstepError where error.isUnavailable && isRunning() {
                // The nodes may still be copying the shards to each other.
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }
}
