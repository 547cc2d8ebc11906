import Lockstep
import LockstepFiles
import Logging
import Synchronization

/// The session of a mount with the tree. When a session has ended, the next call opens another one.
final class TreeConnection: Sendable {
    private struct State {
        var tree: FileTree.Handle
        /// The number of sessions that have ended.
        var generation = 0
        /// The task that opens the next session; nil unless a session has just ended.
        var renewal: Task<FileTree.Handle, any Error>?
    }

    /// The pause before a query is repeated whose member has died. It only keeps the loop from spinning.
    private static let retryPause = Duration.milliseconds(1)

    private let client: Client
    private let open: @Sendable () async throws -> FileTree.Handle
    private let logger: Logger
    private let state: Mutex<State>
    /// The cache is nil in a mount of the past, whose attributes the kernel caches.
    private let cache: Mutex<AttributeCache?>

    init(_ client: Client, files name: String, at time: Timestamp?, logger: Logger) async throws {
        self.client = client
        self.logger = logger
        cache = Mutex(time == nil ? AttributeCache(at: .now) : nil)
        open = {
            let files = try await client.files(name)
            if let time { return files.at(time: time).tree }
            // From here on, the tree keeps removed files until this mount has looked at them.
            try await files.tree.releaseOrphans(through: 0)
            return files.tree.reading(.leased)
        }
        state = Mutex(State(tree: try await open()))
    }

    /// The number of sessions that have ended.
    var generation: Int { state.withLock { $0.generation } }

    /// Makes one call of the tree. The call is repeated after the errors that say that it has changed nothing and may succeed now.
    nonisolated(nonsending) func call<Value>(_ body: nonisolated(nonsending) (FileTree.Handle) async throws -> Value)
        async throws -> Value
    {
        let deadline = ContinuousClock.now + client.configuration.callTimeout
        while true {
            let (tree, generation) = state.withLock { ($0.tree, $0.generation) }
            do {
                return try await tree.afterMounts(body)
            } catch let error as LockstepError
                where [.sessionExpired, .groupDeleted].contains(error.code) && .now < deadline
            {
                try await renew(after: generation)
            } catch let error as LockstepError where error.code == .noAnswer && .now < deadline {
                // The member of a query has died.
                try await Task.sleep(for: Self.retryPause)
            }
        }
    }

    /// Returns the attributes of a file, or nil for a free name. Under a read lease, a repeated question needs no call.
    nonisolated(nonsending) func attributes(at location: Location) async throws -> FileAttributes? {
        switch cache.withLock({ $0?.lookUp(location, at: .now) }) ?? .miss(epoch: nil, wantsLease: false) {
        case .hit(let attributes): return attributes
        case .miss(let epoch, let wantsLease):
            if wantsLease { Task.immediate { await self.requestLease() } }
            let attributes = try await call { try await $0.attributes(at: location, follows: false) }
            cache.withLock { $0?.store(attributes, of: location, epoch: epoch, at: .now) }
            return attributes
        }
    }

    private nonisolated(nonsending) func requestLease() async {
        let start = ContinuousClock.now
        // Without a lease the mount caches nothing, and asks the cluster each time.
        let epoch = try? await call { tree -> UInt64? in
            switch try await tree.renewLease(at: .present) {
            case .renewed(let epoch): epoch
            case .needsGrant: try await tree.grantLease(.random(in: .min ... .max))
            case .refused: nil
            }
        }
        cache.withLock { $0?.noteLease(of: epoch, requestedAt: start, at: .now) }
    }

    /// Opens one session for all calls that have found a session ended.
    private func renew(after generation: Int) async throws {
        let renewal = state.withLock { state -> Task<FileTree.Handle, any Error>? in
            guard state.generation == generation else { return nil }
            if state.renewal == nil { state.renewal = Task { [open] in try await open() } }
            return state.renewal
        }
        guard let result = await renewal?.result else { return }
        try state.withLock { state in
            if state.renewal == renewal { state.renewal = nil }
            guard state.generation == generation else { return }
            state.tree = try result.get()
            state.generation = generation + 1
            logger.warning(
                "The session of the mount has ended. Its locks are released, and the files that were open for writing or had a lock give ESTALE."
            )
        }
    }
}
