import LockstepFabric
import LockstepLog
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

    /// Returns the last users of each namespace whose users may have changed after the restored updates, by the name of their file.
    ///
    /// - Parameter restored: The histories that the restore keeps.
    package static func all(in backup: LogStore, after restored: [String: GroupHistory]) throws -> [String:
        RestoredUsers]
    {
        var all: [String: RestoredUsers] = [:]
        for (group, history) in restored
        where group.hasSuffix("/0") && history.stored.schema?.type == "\(StoreShard.self)" {
            // Of the changes with one revision, shard 0 has taken the first.
            var last: ServerSettings?
            try backup.reader(of: group).export(history.end.version + 1 ... .max, matching: WordSearch("revision")) {
                update in
                for call in update.calls where call.method == "configure(_:)" {
                    let settings: ServerSettings = try WireReader.value(in: call.arguments)
                    if settings.revision > last?.revision ?? 0 { last = settings }
                }
            }
            guard let last else { continue }
            all[fileName(of: String(group.dropLast(2)))] = RestoredUsers(users: last.users, restore: randomNumber())
        }
        return all
    }

    private static func fileName(of namespace: String) -> String { "restored-users-\(StableHash.of(namespace))" }

    /// Writes the file durably.
    package func write(named name: String, to disk: any Disk) throws {
        let file = try disk.open(name, forWriting: true, isDirect: false)
        try WireWriter.bytes(of: self).withUnsafeBytes { try file.write($0, at: 0) }
        try file.sync()
        try disk.sync()
    }

    /// Gives a namespace the users that a restore has left in a data directory, if there are any. It waits until shard 0 serves.
    package static func apply(in directory: String, to namespace: Namespace, while isRunning: @Sendable () -> Bool)
        async throws
    {
        let disk = LocalDisk(directory)
        let name = fileName(of: namespace.name)
        guard try disk.list().contains(name) else { return }
        let size = try disk.open(name, forWriting: false, isDirect: false).size()
        let restored: RestoredUsers = try WireReader.value(in: InputFile("\(disk.path)/\(name)").read(upTo: size))
        while true {
            do {
                _ = try await namespace.changeServerSettings { settings in
                    guard settings.lastRestore != restored.restore else { return }
                    settings.users = restored.users
                    settings.lastRestore = restored.restore
                }
                return try disk.remove(name)
            } catch let error as LockstepError where error.isUnavailable && isRunning() {
                // The nodes may still be copying the shards to each other.
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }
}
