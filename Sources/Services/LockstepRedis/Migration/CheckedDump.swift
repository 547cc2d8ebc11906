import LockstepStore

/// A dump that was read to its end without an error, and so may be loaded.
struct CheckedDump {
    private static let loadsInFlightMax = 4
    /// The most keys of one load.
    private static let keysMax = 4096

    private static let exportedCommands = [String](words: "select hpexpireat pexpireat xadd xsetid xgroup xclaim")

    private let file: DumpFile
    /// The size of the dump. The commands of an export may follow it.
    private let size: Int
    private let libraries: LibraryChange
    let keyCount: Int
    let streamDatabase: Int

    init(_ file: DumpFile, named name: String, _ progress: Progress) async throws {
        do {
            var reader = try file.makeReader()
            var count = 0
            while try reader.next() != nil {
                count += 1
                if count.isMultiple(of: Self.keysMax) {
                    progress.update("Checking \(name): \(100 * reader.position / file.size) %.")
                    await Task.yield()
                }
            }
            self.file = file
            size = reader.position
            keyCount = count
            streamDatabase = reader.streamDatabase
            libraries = try LibraryChange(adding: reader.libraries)
            var loaded: [FunctionLibrary] = []
            try libraries.apply(to: &loaded)
            try await forEachBatchOfCommands { _, _, _ in }
        } catch {
            throw MigrationError("Nothing was changed, because \(name) cannot be imported. \(error)")
        }
    }

    /// Replaces the keys and the functions of a store by those of some dumps.
    static func load(_ dumps: [CheckedDump], with target: Import, _ progress: Progress) async throws {
        try await target.forgetPosition()
        try await target.change { $0.isLoading = true }
        try await target.runOnAllKeys(["flushall"])
        try await target.change { settings in
            settings.libraries = []
            for dump in dumps { try dump.libraries.apply(to: &settings.libraries) }
        }
        var count = 0
        for dump in dumps {
            count += dump.keyCount
            try await dump.loadKeys(with: target, progress)
            try await dump.forEachBatchOfCommands {
                commands, start, end in
                try await target.apply(commands, in: start.database, from: target.position(), to: end.text)
                // An export has one such command for each stream that is not in its dump.
                count += commands.count { $0[0] == "XSETID" }
            }
        }
        if dumps.count > 1, case let repeated = try await count - target.keyCount(), repeated > 0 {
            throw MigrationError(
                "\(repeated) keys are in more than one dump. Name one dump of each primary, taken while no slot moves.")
        }
        try await target.change { $0.isLoading = nil }
        progress.say("Imported \(count) keys.")
    }

    private func loadKeys(with target: Import, _ progress: Progress) async throws {
        var reader = try file.makeReader()
        var count = 0
        var loads: [Task<Void, any Error>] = []
        while count < keyCount {
            var records: [KeyRecord] = []
            let end = reader.position + DumpFile.chunkBytes
            while records.count < min(Self.keysMax, keyCount - count), reader.position < end {
                guard let record = try reader.next() else {
                    throw MigrationError("The dump has changed while it was read. Import a copy.")
                }
                records.append(record)
            }
            count += records.count
            loads.append(Task { [records] in try await target.load(records) })
            if loads.count == Self.loadsInFlightMax { try await loads.removeFirst().value }
            progress.update("Importing: \(count) of \(keyCount) keys.")
        }
        for load in loads { try await load.value }
    }

    /// Passes the commands after the dump to `body`, with the positions before and after them.
    private func forEachBatchOfCommands(
        _ body: ([[ByteString]], ReplicationStream.Position, ReplicationStream.Position) async throws -> Void
    ) async throws {
        var stream = ReplicationStream(at: .init(id: "", offset: size, database: 0))
        var rest = size..<file.size
        var position = stream.position
        while !rest.isEmpty {
            let steps = try stream.read(file.readChunk(of: &rest))
            guard steps.allSatisfy({ Self.exportedCommands.contains($0.command?.name ?? "") }) else { break }
            guard let end = steps.last?.position else { continue }
            try await body(steps.map(\.words), position, end)
            position = end
        }
        guard position.offset == file.size else {
            throw MigrationError(
                "The bytes after its end are not those of an export. Name a file that SAVE has written.")
        }
    }

    /// Returns the keys in which a store differs from this dump.
    func differences(from namespace: Namespace, _ progress: Progress) async throws -> [Key] {
        var reader = try file.makeReader()
        var digests: [Key: UInt64] = [:]
        while let record = try reader.next() {
            digests[record.key] = record.contentDigest
            if digests.count.isMultiple(of: Self.keysMax) { await Task.yield() }
        }
        var different: [Key] = []
        try await namespace.export { records in
            different += records.filter { digests.removeValue(forKey: $0.key) != $0.contentDigest }.map(\.key)
            progress.update("Comparing: \(keyCount - digests.count) of \(keyCount) keys.")
        }
        return different + digests.keys
    }
}
