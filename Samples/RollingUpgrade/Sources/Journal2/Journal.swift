import Lockstep

@Replicated(level: 2)
distributed actor Journal {
    @Migrated(from: "text", at: 2, up: { (text: String) in text.split(separator: "\n").map(String.init) })
    private var lines: [String] = []
    private var authors: [Int: String] = [:]

    /// Returns the group's level.
    distributed func append(_ line: String) -> Int {
        lines.append(line)
        return context.level
    }

    @Since(2)
    distributed func appendSigned(_ line: String) -> Int {
        authors[lines.count] = context.caller.name
        return append(line)
    }

    @Query
    distributed func all() -> [String] { lines }
}

/// Uses the new method as soon as all members have it.
func write(_ line: String, to journal: Journal.Handle) async throws -> Int {
    do {
        return try await journal.appendSigned(line)
    } catch let error as LockstepError where error.code == .methodUnavailable {
        return try await journal.append(line)
    }
}
