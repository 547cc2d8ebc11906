import Lockstep
import LockstepShards
import LockstepStore

/// Applies the replication stream of one connection to a store.
final class Follower {
    private typealias Step = ReplicationStream.Step
    /// A step of the primary, and the commands that the store runs for it.
    private typealias Work = (step: Step, commands: [[ByteString]])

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
                let transaction = try await nextTransaction(in: steps)
                try await apply(transaction[...])
                steps.removeFirst(transaction.count)
            }
            link.acknowledge(position.offset)
            progress.update("Following: offset \(position.offset), lag \(link.input.unreadBytes) bytes.")
        }
    }

    /// Returns the next steps that run together. A transaction of the primary stays whole if the store can run it whole.
    private func nextTransaction(in steps: ArraySlice<Step>) async throws -> [Work] {
        let possible = steps.prefix { step in
            step.command.map { $0.name != "function" && !$0.flags.contains(.allKeys) } == true
        }
        let unchanged = (possible.isEmpty ? steps.prefix(1) : possible).map {
            Work(step: $0, commands: $0.isIgnored ? [] : [$0.words])
        }
        var joined = unchanged
        if hasSeveralShards {
            let commands = possible.map { $0.isIgnored ? [] : $0.words }
            joined = zip(possible, try await target.joinable(commands, in: position.database)).map {
                Work(step: $0, commands: $1)
            }
        }
        if let last = joined.lastIndex(where: { !$0.step.position.isInTransaction }) { return Array(joined[...last]) }
        guard let end = unchanged.firstIndex(where: { !$0.step.position.isInTransaction }) else { return unchanged }
        return Array(unchanged[...end])
    }

    private func apply(_ steps: ArraySlice<Work>) async throws {
        let next = steps[steps.endIndex - 1].step.position
        do {
            var commands: [[ByteString]] = []
            for work in steps where !work.step.isIgnored {
                if try await !applyOutsideTransaction(work.step) { commands += work.commands }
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
