import Synchronization

/// The tasks of this process that wait for changes of keys. One task for each shard asks for the news of all of them.
final class ChangeWatchers: Sendable {
    typealias Ask = @Sendable (_ sequence: UInt64) async throws -> ChangeNews

    /// The pause between two polls after news for a watcher. It doubles while no news come.
    private static let shortestPause = Duration.milliseconds(1)
    /// The longest pause, and so the longest delay of a change.
    private static let longestPause = Duration.milliseconds(20)
    /// The time after which a watcher asks for its key even without news, because a restore begins the sequence numbers anew.
    private static let longestWait = Duration.seconds(10)

    private struct Watcher {
        let owner: UInt64
        /// The sequence number up to which the shard has no news for the key.
        var sequence: UInt64
        let deadline = longestWait.deadline
        let reply = PendingReply(onCancel: .ends)
    }

    /// The watchers of each shard that has a polling task.
    private let watchers = Mutex<[Int: [Watcher]]>([:])

    /// Returns when a key may have changes that an answer did not have.
    nonisolated(nonsending) func wait(for owner: UInt64, after answer: ChangeQuery.Answer, asking ask: @escaping Ask)
        async throws
    {
        let watcher = Watcher(owner: owner, sequence: answer.sequence)
        let needsTask = watchers.withLock { watchers in
            defer { watchers[answer.shard, default: []].append(watcher) }
            return watchers[answer.shard] == nil
        }
        if needsTask { Task.detached { try await self.poll(answer.shard, ask) } }
        try await watcher.reply.value(as: Void.self)
    }

    private func poll(_ shard: Int, _ ask: Ask) async throws {
        var pause = Self.shortestPause
        while let sequence = earliestSequence(of: shard) {
            try await sleep(for: pause)
            // After an error each watcher asks for its key, and so gets the error itself.
            let news = try? await ask(sequence)
            let woken = takeWatchers(of: shard, concernedBy: news)
            for watcher in woken { watcher.reply.succeed(()) }
            pause = woken.isEmpty ? min(pause * 2, Self.longestPause) : Self.shortestPause
        }
    }

    /// Returns the sequence number after which the watchers need news; nil if the polling task may end.
    private func earliestSequence(of shard: Int) -> UInt64? {
        watchers.withLock { watchers in
            let sequence = watchers[shard]?.lazy.map(\.sequence).min()
            if sequence == nil { watchers[shard] = nil }
            return sequence
        }
    }

    private func takeWatchers(of shard: Int, concernedBy news: ChangeNews?) -> [Watcher] {
        guard let news else { return watchers.withLock { exchange(&$0[shard, default: []], with: []) } }
        let start = news.sequence - UInt64(news.owners.count)
        let latest = Dictionary(zip(news.owners, (start + 1)...), uniquingKeysWith: max)
        let present = now()
        return watchers.withLock { watchers in
            var all = watchers.removeValue(forKey: shard) ?? []
            let firstWoken = all.partition { watcher in
                let mayHaveChanged = latest[watcher.owner, default: start] > watcher.sequence
                let hasBegunAnew = news.sequence < watcher.sequence
                let hasMoved = news.pointers[Slot.of(digest: watcher.owner)] != shard
                return mayHaveChanged || hasBegunAnew || hasMoved || watcher.deadline < present
                    || watcher.reply.isAnswered
            }
            let woken = Array(all[firstWoken...])
            all.removeLast(woken.count)
            for place in all.indices { all[place].sequence = max(all[place].sequence, news.sequence) }
            watchers[shard] = all
            return woken
        }
    }
}
