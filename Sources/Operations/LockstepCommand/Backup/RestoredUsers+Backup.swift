import Lockstep
import LockstepLog
import LockstepStore

extension RestoredUsers {
    /// Returns the last users of each namespace whose users may have changed after the restored updates, by the name of their file.
    ///
    /// - Parameter restored: The histories that the restore keeps.
    static func all(in backup: LogStore, after restored: [String: GroupHistory]) throws -> [String: RestoredUsers] {
        var all: [String: RestoredUsers] = [:]
        for (group, history) in restored where group.hasSuffix("/0") && history.stored.schema?.type == shardType {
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
            all[fileName(of: String(group.dropLast(2)))] = RestoredUsers(last.users)
        }
        return all
    }

    /// Writes the file durably.
    func write(named name: String, to disk: any Disk) throws {
        let file = try disk.open(name, forWriting: true, isDirect: false)
        try WireWriter.bytes(of: self).withUnsafeBytes { try file.write($0, at: 0) }
        try file.sync()
        try disk.sync()
    }
}
