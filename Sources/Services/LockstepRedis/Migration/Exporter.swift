import Glibc
import LockstepStore

/// Writes the keys and the functions of a store in a form that Redis and Valkey load.
package struct Exporter {
    private let namespace: Namespace
    private let allowsWriters: Bool

    /// - Parameter allowingWriters: True if each shard may show a moment of its own.
    package init(_ namespace: Namespace, allowingWriters: Bool = false) {
        self.namespace = namespace
        allowsWriters = allowingWriters
    }

    /// Writes a file, which appears only when it is whole. A name that ends in `.aof` allows fields that expire.
    package nonisolated(nonsending) func write(to path: String, _ progress: Progress) async throws {
        let file = try DumpFile(near: path)
        defer { unlink(file.path) }
        let count = try await export(commandsTo: path.hasSuffix(".aof") ? .temporary() : nil) { bytes in
            try file.append(bytes)
            progress.update("Exporting: \(file.size >> 20) MiB.")
        }
        try file.publish(as: path)
        progress.say("Exported \(count) keys to \(path).")
    }

    /// Passes a dump to `send` piece by piece, and returns the number of keys.
    ///
    /// - Parameter commands: A file for the commands that follow the dump in an append-only file; nil for a plain dump.
    @discardableResult
    nonisolated(nonsending) func export(
        commandsTo commands: DumpFile?, _ send: nonisolated(nonsending) ([UInt8]) async throws -> Void
    ) async throws -> Int {
        var writer = DumpWriter(libraries: try await namespace.serverSettings().libraries)
        var count = 0
        let lastWrites = try await namespace.lastWrites()
        try await namespace.export { records in
            for record in records {
                guard case let further = writer.add(record), !further.isEmpty else { continue }
                guard let commands else {
                    throw MigrationError(
                        "\(record.key.title) has fields that expire, or an entry, for which Redis and Valkey have no common dump. Run `lockstep store export appendonly.aof`."
                    )
                }
                for words in [["SELECT", ByteString(record.key.database)]] + further {
                    var encoded = Reply()
                    encoded.strings(words)
                    guard !encoded.isTruncated else {
                        throw MigrationError(
                            "\(record.key.title) has an entry of more than 200 MiB. Delete that entry.")
                    }
                    try commands.append(encoded.bytes)
                }
            }
            count += records.count
            try await send(writer.take())
        }
        if !allowsWriters, case let present = try await namespace.lastWrites(), present.count > 1, present != lastWrites
        {
            throw MigrationError(
                "Clients have written during the export, so its shards would show different moments. Stop the writers, or run `lockstep store export --allow-writers`."
            )
        }
        try await send(writer.finish())
        var rest = 0..<(commands?.size ?? 0)
        while let commands, !rest.isEmpty { try await send(commands.readChunk(of: &rest)) }
        return count
    }
}
