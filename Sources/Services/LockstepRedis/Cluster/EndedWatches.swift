import Lockstep
import LockstepStore

/// Tells the shards which watches of absent keys have ended. The watches of a moment share one update.
@RedisLoop
final class EndedWatches {
    private static let delay = Duration.milliseconds(20)
    /// The most keys that wait. The shards drop the marks of any others after ten minutes.
    private static let keysMax = 100_000

    private struct Destination: Hashable {
        let shard: Int
        let database: Int
    }

    private let dispatcher: Dispatcher
    private var keys: [Key] = []
    private var isSending = false

    init(_ dispatcher: Dispatcher) { self.dispatcher = dispatcher }

    func add(_ watched: [WatchedKey]) {
        if keys.count < Self.keysMax { keys += watched.filter { $0.isMarked == true }.map(\.key) }
        guard !keys.isEmpty, !exchange(&isSending, with: true) else { return }
        RedisLoop.start { try await self.sendAll() }
    }

    private func sendAll() async throws {
        defer { isSending = false }
        while !keys.isEmpty {
            try await Task.sleep(for: Self.delay)
            let groups = Dictionary(grouping: exchange(&keys, with: [])) {
                Destination(shard: dispatcher.reader.owner(of: $0.keyPosition), database: $0.database)
            }
            for (place, keys) in groups {
                // After a failure the marks end with their lifetime.
                _ = try? await dispatcher.send(
                    Request(endingWatchesOf: keys.map(\.name), in: place.database), by: .shard(place.shard),
                    asUpdate: true, for: Caller(connection: nil))
            }
        }
    }
}
