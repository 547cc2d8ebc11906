import Foundation
import Lockstep
import LockstepLog
import LockstepTestSupport
import LockstepTesting
import Testing

/// Keeps texts in their order.
@Replicated
distributed actor Notebook {
    private var texts: [String] = []

    distributed func add(_ text: String) { texts.append(text) }

    distributed func mix(_ names: [String: Double], _ numbers: [Int: Bool], _ bytes: [UInt8], _ nothing: Int?) {}

    @Query
    distributed func all() -> [String] { texts }
}

/// A folder with data directories and keys, which is removed with this value.
final class LogFixture: Sendable {
    let cluster = "test-\(UInt64.random(in: .min ... .max))"

    deinit { try? FileManager.default.removeItem(atPath: self[""]) }

    subscript(name: String) -> String { "\(FileManager.default.temporaryDirectory.path)/lockstep-\(cluster)/\(name)" }

    /// Runs one node in each directory, named by the directory's first letter, while `body` uses the group "notes".
    ///
    /// - Parameter crashes: True if the nodes end without the snapshot that a leaving node writes.
    func run(
        _ directories: String..., signing: GroupOptions.HistorySigning? = nil, crashes: Bool = false,
        body: ([Notebook.Handle]) async throws -> Void = { _ in }
    ) async throws {
        let joins = directories.map { directory in
            var configuration = NodeConfiguration(
                cluster: cluster, name: String(URL(filePath: directory).lastPathComponent.prefix(1)),
                expecting: directories.count,
                dataDirectory: self[directory])
            configuration.failureTimeout = .seconds(2)
            configuration.key = .secret(Array(repeating: 7, count: 32))
            return Task { [configuration] in try await Node.join(configuration) }
        }
        var options = GroupOptions(durability: .everyMember)
        options.signing = signing
        var handles = [Notebook.Handle]()
        var failure = (any Error)?.none
        do {
            for join in joins {
                handles.append(try await join.value.host("notes", options: options) { Notebook(actorSystem: $0) })
            }
            for handle in handles { _ = try await handle.all() }
            try await body(handles)
            var nodes = [Node]()
            for join in joins where crashes { nodes.append(try await join.value) }
            await Node.crash(nodes)
        } catch {
            failure = error
        }
        for join in joins { try? await join.value.leave() }
        if let failure { throw failure }
    }

    /// Runs `lockstep log` or `lockstep restore`, and expects an exit code and a text. A word that begins with @ is a path in the folder.
    @discardableResult
    func expect(
        _ command: String, code: Int32 = 0, says text: String? = nil, sourceLocation: SourceLocation = #_sourceLocation
    ) async throws -> [String] {
        let run = try await CommandRun(
            (command.hasPrefix("restore") ? [] : ["log"])
                + command.split(separator: " ").map { $0.first == "@" ? self["\($0.dropFirst())"] : "\($0)" })
        #expect(run.status == .code(code), "\(run.text)", sourceLocation: sourceLocation)
        if let text { #expect(run.text.contains(text), sourceLocation: sourceLocation) }
        return run.lines
    }

    func files(in directory: String) throws -> [String: Data] {
        try LocalDisk(self[directory]).list().reduce(into: [:]) {
            $0[$1] = try Data(contentsOf: URL(filePath: self["\(directory)/\($1)"]))
        }
    }

    /// Changes a text in the files whose names have a prefix.
    func alter(_ text: String, in directory: String, files prefix: String, keepingChecksums: Bool = false) throws {
        // Adding the polynomial of CRC32C changes no checksum that covers it.
        let pattern: [UInt8] = keepingChecksums ? [0xF1, 0x76, 0xEC, 0x05, 0x01] : [1]
        for (name, var data) in try files(in: directory) where name.hasPrefix(prefix) {
            guard let range = data.range(of: Data(text.utf8)) else { continue }
            for (place, bits) in zip(range, pattern) { data[place] ^= bits }
            try data.write(to: URL(filePath: self["\(directory)/\(name)"]))
        }
    }

    /// Appends an entry that the group never had, with valid checksums.
    func forgeEntry(in directory: String, at time: Int64) throws {
        let store = try LogStore.open(LocalDisk(self[directory]), .write)
        defer { store.close() }
        let reader = store.reader(of: "notes")
        var forged = LogRecord(after: reader.history.end)
        try reader.forEachRecord(from: 0) { record in
            record.forEach { entry, _ in
                if entry.kind == .update, forged.isEmpty {
                    forged.append(LogEntry(.update, sender: 0, time: time, payload: entry.payload))
                }
            }
        }
        try store.append([("notes", forged)])
    }
}
