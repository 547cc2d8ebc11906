import Lockstep
import LockstepShards
import LockstepStore

/// Applies the replication stream of one connection to a store.
final class Follower {
    private typealias Step = ReplicationStream.Step

    /// The position that the store has reached.
    private(set) var position: ReplicationStream.Position

    private let link: PrimaryLink
    private let target: Import
    private let hasSeveralShards: Bool
    private let progress: Progress
    private var stream: ReplicationStream

    init(
        of link: PrimaryLink, at position: ReplicationStream.Position, to target: Import, hasSeveralShards: Bool,
        _ progress: Progress
    ) async throws {
        self.link = link
        self.position = position
        self.target = target
        self.hasSeveralShards = hasSeveralShards
        self.progress = progress
        stream = ReplicationStream(at: position)
        try await recordPosition()
    }

    /// Stores the position after a dump was loaded, or the primary has changed its ID.
    func recordPosition() async throws {
        try await target.apply([], in: 0, from: target.position(), to: position.text)
        link.acknowledge(position.offset)
    }

    func follow(upTo end: Int) async throws {
        while stream.receivedOffset < end {
            var steps = try await stream.read(link.input.read(atMost: end - stream.receivedOffset))[...]
            while !steps.isEmpty {
                let count = countOfNextTransaction(in: steps)
                try await apply(steps.prefix(count))
                steps.removeFirst(count)
            }
            link.acknowledge(position.offset)
            progress.update("Following: offset \(position.offset), lag \(link.input.unreadBytes) bytes.")
        }
    }

    /// Returns the number of the next steps that run together. A transaction of the primary stays whole if the store can run it whole.
    private func countOfNextTransaction(in steps: ArraySlice<Step>) -> Int {
        let possible = steps.prefix { step in
            step.command.map { $0.name != "function" && !$0.flags.contains(.allKeys) } == true
        }
        let last =
            possible.prefix(while: joinsOthers).lastIndex { !$0.position.isInTransaction }
            ?? possible.firstIndex { !$0.position.isInTransaction }
        return last.map { steps[...$0].count } ?? max(1, possible.count)
    }

    /// Returns false for a command that would make its transaction copy values between shards.
    private func joinsOthers(_ step: Step) -> Bool {
        guard let command = step.command else { return false }
        return step.isIgnored || !hasSeveralShards
            || command.usesOnlyItsEntries && Set(command.positions(in: step.words).map(\.slot)).count <= 1
    }

    private func apply(_ steps: ArraySlice<Step>) async throws {
        let next = steps[steps.endIndex - 1].position
        do {
            var commands: [[ByteString]] = []
            for step in steps where !step.isIgnored {
                if try await !applyOutsideTransaction(step) { commands.append(step.words) }
            }
            try await target.apply(commands, in: position.database, from: position.text, to: next.text)
            position = next
        } catch let error as CommandError {
            if error.text.contains(CommandError.importRunning.text) { throw StoreError.importRunning }
            guard steps.count > 1 else {
                throw MigrationError(
                    "The store cannot run a command of the primary: \(error) Remove the cause, and import again with --replace."
                )
            }
            // The commands may meet a limit only together.
            try await apply(steps.prefix(steps.count / 2))
            try await apply(steps.dropFirst(steps.count / 2))
        }
    }

    /// Runs a command that does no harm if it runs again. Returns false for any other command.
    private func applyOutsideTransaction(_ step: Step) async throws -> Bool {
        guard let command = step.command else { throw CommandError.absent(step.words[0].excerpt) }
        if command.name == "function" {
            var change = try LibraryChange(step.words)
            change.isRepeatable = true
            try await target.change { try change.apply(to: &$0.libraries) }
            return true
        }
        guard command.flags.contains(.allKeys) else { return false }
        try await target.runOnAllKeys(step.words, in: position.database)
        return true
    }
}
