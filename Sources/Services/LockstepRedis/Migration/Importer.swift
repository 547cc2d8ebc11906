import Lockstep
import LockstepStore

/// Brings the data of Redis or Valkey into a store. `docs/internals/store.md` has the rules.
package final class Importer {
    /// The pauses before a primary is called again. Each call may cost the primary a fork.
    private static let retryPauses = Duration.seconds(1) ... .seconds(30)
    /// The least time for which a primary must have had no writer at the cutover.
    private static let quietTime = Duration.seconds(1)
    private static let namedDifferencesMax = 20

    private let namespace: Namespace
    private let replaces: Bool
    private let progress: Progress
    /// Nil until the store is changed for the first time.
    private var target: Import?

    /// - Parameter replacing: True if the store's keys are deleted, also those of an unfinished import.
    package init(into namespace: Namespace, replacing: Bool, _ progress: Progress) {
        self.namespace = namespace
        replaces = replacing
        self.progress = progress
    }

    /// True once the store refuses other writers because of this import.
    package var hasBegun: Bool { target != nil }

    private func begin() async throws -> Import {
        if let target { return target }
        let begun = try await Import(into: namespace, replacing: replaces)
        target = begun
        return begun
    }

    private func isUnfinished() async throws -> Bool { try await namespace.serverSettings().importer != nil }

    private func hasCopyOfPrimary() async throws -> Bool {
        try await ReplicationStream.Position(text: begin().position()) != nil
    }

    /// Checks some dumps, and then loads them.
    package func load(files paths: [String]) async throws {
        var dumps: [CheckedDump] = []
        for path in paths { dumps.append(try await CheckedDump(DumpFile(reading: path), named: path, progress)) }
        guard try await !hasCopyOfPrimary() else {
            throw MigrationError("The store has the copy of a primary. Add --replace to delete that copy.")
        }
        try await CheckedDump.load(dumps, with: begin(), progress)
        try await begin().finish()
    }

    /// Ends an unfinished import, and keeps the keys that it has brought.
    package func stop() async throws {
        guard try await isUnfinished() else { return progress.say("No import is running.") }
        let position = try await ReplicationStream.Position(text: begin().position())
        try await begin().finish()
        let loss =
            switch position?.isInTransaction {
            case nil: "It may have only a part of the dump."
            case true?: "It has only a part of the primary's last transaction."
            case false?: "It may lack the primary's last writes."
            }
        progress.say("The store takes writes. \(loss)")
    }

    /// Follows a primary until another import takes over.
    package func follow(_ primary: Primary) async throws {
        var pause = Self.retryPauses.lowerBound
        while true {
            let start = ContinuousClock.now
            do {
                try await connect(to: primary).follow(upTo: .max)
            } catch StoreError.importRunning {
                return progress.say("Another import has taken over.")
            } catch let error as MigrationError where error.isOfLink && hasBegun {
                if .now > start + Self.retryPauses.upperBound { pause = Self.retryPauses.lowerBound }
                progress.say("\(error) Trying again in \(pause).")
                try await Task.sleep(for: pause)
                pause = min(pause * 2, Self.retryPauses.upperBound)
            }
        }
    }

    /// Catches up with a primary that has no writers, compares all keys, and lets the store take writes.
    package func cutOver(from primary: Primary) async throws {
        let follower = try await connect(to: primary)
        let before = try await PrimaryLink(to: primary).info()
        let (position, file) = try await PrimaryLink(to: primary).synchronize(after: nil, progress)
        let quietEnd = ContinuousClock.now + Self.quietTime
        guard let file, position.id == follower.position.id, position.offset >= follower.position.offset else {
            throw MigrationError("The primary has changed during the cutover. Run the cutover again.")
        }
        try await follower.follow(upTo: position.offset)
        let dump = try await CheckedDump(file, named: "the primary's dump", progress)
        if try await !isEqual(to: dump) {
            progress.say("Replacing the store's keys by those of the primary.")
            try await CheckedDump.load([dump], with: begin(), progress)
            try await follower.recordPosition()
            guard try await isEqual(to: dump) else {
                throw MigrationError("The store still differs from the primary. Keep using the primary.")
            }
        }

        try await Task.sleep(until: quietEnd)
        let after = try await PrimaryLink(to: primary).info()
        guard before["role"] == "master", after["role"] == "master", let end = Int(after["master_repl_offset"] ?? "")
        else {
            throw MigrationError(
                "\(primary.address) is a replica, and may lack the last writes. Run the cutover with its primary.")
        }
        // The stream does not tell a client's deletion from an expiry, but the counters do.
        let writes = Command.all.filter { CommandCategory.write.contains($0.name, of: $0) }.map(\.name)
        if let write = writes.first(where: { before["cmdstat_\($0)"] != after["cmdstat_\($0)"] }) {
            throw MigrationError(
                "The primary still has a writer, which has sent \(write.uppercased()). Stop all writers, and run the cutover again."
            )
        }
        try await follower.follow(upTo: end)
        try await begin().finish()
        progress.say("All \(dump.keyCount) keys are equal. The store takes writes.")
    }

    private func isEqual(to dump: CheckedDump) async throws -> Bool {
        let keys = try await dump.differences(from: namespace, progress)
        for key in keys.prefix(Self.namedDifferencesMax) { progress.say("\(key.title) differs.") }
        return keys.isEmpty
    }

    /// Resumes at the store's position, or else loads the primary's dump.
    private func connect(to primary: Primary) async throws -> Follower {
        let link = try await PrimaryLink(to: primary)
        guard try await link.info()["cluster_enabled"] != "1" else {
            throw MigrationError(
                "\(primary.address) is one node of a Redis Cluster. Import the dumps of all its primaries together.")
        }
        if !replaces, try await isUnfinished() { _ = try await begin() }
        var (position, file) = try await link.synchronize(after: .init(text: target?.position() ?? ""), progress)
        if let file {
            let dump = try await CheckedDump(file, named: "the primary's dump", progress)
            try await CheckedDump.load([dump], with: begin(), progress)
            position.database = dump.streamDatabase
        }
        let follower = try await Follower(
            of: link, at: position, to: begin(), hasSeveralShards: CommandRunner(namespace).shardCount > 1, progress)
        progress.say("Following \(primary.address) from offset \(position.offset).")
        return follower
    }
}
