import Glibc
import LockstepStore

/// Writes the keys and the functions of a store in a form that Redis and Valkey load.
package struct Exporter {
    private let namespace: Namespace

    package init(_ namespace: Namespace) { self.namespace = namespace }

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
        try await namespace.export { records in
            for record in records {
                guard case let further = writer.add(record), !further.isEmpty else { continue }
                guard let commands else {
                    throw MigrationError(
                        "\(record.key.title) has fields that expire, or an entry, for which Redis and Valkey have no common dump. Run `lockstep store export appendonly.aof`."
                    )
                }
                var encoded = Reply()
                for words in [["SELECT", ByteString(record.key.database)]] + further { encoded.strings(words) }
                try commands.append(encoded.bytes)
            }
            count += records.count
            try await send(writer.take())
        }
        try await send(writer.finish())
        var rest = 0..<(commands?.size ?? 0)
        while let commands, !rest.isEmpty { try await send(commands.readChunk(of: &rest)) }
        return count
    }
}
