import LockstepShards

extension Value {
    /// False for a stream that has no form in RDB which all servers read.
    var isPortable: Bool { Stream(self)?.entries.allSatisfy { $0.value.allSatisfy(Listpack.isPortable) } != false }
}

// The commands that follow the dump in an append-only file.
extension KeyRecord {
    /// The commands that give the fields of a hash their deadlines.
    var fieldDeadlineCommands: [[ByteString]] {
        guard let hash = HashValue(value), hash.firstDeadline != nil else { return [] }
        return hash.pairs.compactMap { field, _ in
            hash.deadline(of: field).map { ["HPEXPIREAT", name, ByteString($0), "FIELDS", "1", field] }
        }
    }

    /// The commands that build a stream with entries.
    var streamCommands: [[ByteString]] {
        guard let stream = Stream(value) else { return [] }
        var commands: [[ByteString]] = stream.entries.map { ["XADD", name, $0.key.text] + $0.value }
        commands.append([
            "XSETID", name, stream.lastID.text, "ENTRIESADDED", ByteString(stream.addedCount), "MAXDELETEDID",
            stream.greatestDeletedID.text,
        ])
        for (title, group) in stream.groups {
            commands.append([
                "XGROUP", "CREATE", name, title, group.lastID.text, "ENTRIESREAD", ByteString(group.readCount ?? -1),
            ])
            for (consumer, _) in group.consumers {
                commands.append(["XGROUP", "CREATECONSUMER", name, title, consumer])
            }
            for (id, pending) in group.pending {
                commands.append([
                    "XCLAIM", name, title, pending.consumer, "0", id.text, "TIME", ByteString(pending.time),
                    "RETRYCOUNT", ByteString(pending.deliveries), "FORCE", "JUSTID",
                ])
            }
        }
        if deadline != Entry.noDeadline { commands.append(["PEXPIREAT", name, ByteString(deadline)]) }
        return commands
    }
}
