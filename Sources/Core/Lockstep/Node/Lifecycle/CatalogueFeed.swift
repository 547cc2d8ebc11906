import LockstepLog
import Synchronization

/// The latest catalogue of one incarnation of a node, for tasks that must not wait for the poller.
final class CatalogueFeed: Sendable {
    typealias Reading = (state: CatalogueState, view: ClusterView)

    private struct State {
        var latest: Reading?
        var readers: [UInt64: AsyncStream<Void>.Continuation] = [:]
        var count: UInt64 = 0
        var readersEver: UInt64 = 0
        var ending: LockstepError?
    }

    private let state = Mutex(State())

    init(_ pollers: Pollers) {
        pollers.first.run { [self] loop in
            loop.onCatalogue = { self.publish($0, $1) }
            if loop.catalogue.isWhole { publish(loop.catalogue.state, loop.view) }
        }
    }

    /// The last reading; nil until the node has received the catalogue.
    var latest: Reading? { state.withLock { $0.latest } }

    /// The denials of the last reading, without a copy of the whole catalogue.
    var denials: Denials? { state.withLock { $0.latest?.state.denialLedger.denials } }

    /// The number of readings so far.
    var count: UInt64 { state.withLock { $0.count } }

    private func publish(_ catalogue: CatalogueState, _ view: ClusterView) {
        let readers = state.withLock { state in
            state.count += 1
            state.latest = (catalogue, view)
            return state.readers
        }
        for reader in readers.values { reader.yield() }
    }

    /// Fails all waits, because the node is out of its cluster.
    func end(because error: LockstepError) {
        let readers = state.withLock { state in
            state.ending = error
            return state.readers
        }
        for reader in readers.values { reader.finish() }
    }

    /// Returns the first reading that meets a condition. Readings may be passed over.
    ///
    /// - Throws: The reason why the node is out of its cluster, or `CancellationError`.
    @discardableResult
    func first(where isAwaited: (Reading) -> Bool) async throws -> Reading {
        let (changes, reader) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let number = try state.withLock { state in
            if let ending = state.ending { throw ending }
            state.readersEver += 1
            state.readers[state.readersEver] = reader
            return state.readersEver
        }
        defer { state.withLock { $0.readers[number] = nil } }
        reader.yield()
        for await _ in changes {
            if let latest, isAwaited(latest) { return latest }
        }
        throw state.withLock { $0.ending } ?? CancellationError()
    }

    /// Returns the first reading that meets a condition; nil if there is none by a deadline.
    func first(by deadline: Int64, where isAwaited: @escaping @Sendable (Reading) -> Bool) async throws -> Reading? {
        if let latest, isAwaited(latest) { return latest }
        return try await withThrowingTaskGroup(of: Reading?.self) { tasks in
            tasks.addTask { try await self.first(where: isAwaited) }
            tasks.addTask {
                try await sleep(for: .nanoseconds(max(0, deadline - now())))
                return nil
            }
            defer { tasks.cancelAll() }
            return try await tasks.next() ?? nil
        }
    }
}
