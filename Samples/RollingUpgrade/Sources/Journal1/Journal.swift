import Lockstep

@Replicated
distributed actor Journal {
    private var text = ""

    /// Returns the group's level.
    distributed func append(_ line: String) -> Int {
        text += line + "\n"
        return context.level
    }

    @Query
    distributed func all() -> [String] { text.split(separator: "\n").map(String.init) }
}

func write(_ line: String, to journal: Journal.Handle) async throws -> Int { try await journal.append(line) }
