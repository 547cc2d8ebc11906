import Glibc
import Lockstep
import LockstepLog
import Logging
import Synchronization

/// A copy of a cluster's durable groups in another region. `lockstep mirror` is its command.
package struct Mirror: Sendable {
    /// The file with which a promotion asks a running mirror for its directory.
    static let requestFile = "promotion-request"

    let path: String
    /// The means to reach the primary cluster. Without seeds, those of the last run are used.
    let configuration: ClientConfiguration
    let logger: Logger

    package init(in path: String, _ configuration: ClientConfiguration, logger: Logger) {
        self.path = LocalDisk(path).path
        self.configuration = configuration
        self.logger = logger
    }

    /// Returns the name of the cluster that a directory belongs to; nil if the directory is missing or empty.
    ///
    /// The result is nil for an unreadable directory too, which the mirror reports when it opens that directory.
    package static func cluster(of path: String) -> String? { try? MirrorDirectory.owner(of: LocalDisk(path))?.cluster }

    /// Follows the cluster until the task is cancelled, or the mirror is promoted. It waits for the cluster for any time.
    ///
    /// - Parameters:
    ///   - replaced: The number of a former mirror that is lost.
    ///   - say: Gets a sentence whenever the mirror begins or ceases to keep up.
    /// - Throws: ``LockstepError`` if the directory cannot be the mirror of this cluster, or its disk fails.
    package func run(replacing replaced: UInt64? = nil, say: @escaping @Sendable (String) -> Void) async throws {
        try await runBlocking(named: "lockstep-mirror") { isCancelled in
            var directory: MirrorDirectory? = try MirrorDirectory(at: path, cluster: configuration.cluster)
            while directory != nil {
                try directory.take().map { try follow(into: $0, replacing: replaced, until: isCancelled, say) }
                guard !isCancelled() else { return }
                say("The mirror pauses for a promotion.")
                directory = try reopen(until: isCancelled)
            }
            if !isCancelled() { say("The mirror is promoted, and follows no more.") }
        }
    }

    /// Follows the cluster until a promotion asks for the directory.
    private func follow(
        into directory: MirrorDirectory, replacing replaced: UInt64?, until isCancelled: () -> Bool,
        _ say: (String) -> Void
    ) throws {
        try directory.checkIsNotReplaced()
        if let replaced, replaced != directory.record.id { directory.record.replaced.insert(replaced) }
        let (follower, finder) = try makeFollower(directory, scrubs: true)
        unlink("\(path)/\(Self.requestFile)")
        var said = String?.none
        var lookAt = now() + 10 * Pace.tick
        while !isCancelled(), access("\(path)/\(Self.requestFile)", F_OK) != 0 {
            try follower.turn()
            if let error = finder.mistake { throw error }
            guard case let lag = follower.lag, now() >= lookAt || said == nil && lag.nanoseconds != nil else {
                continue
            }
            lookAt = now() + 10 * Pace.tick
            for damage in follower.damage { say("\(damage) The mirror fetches the group again.") }
            let sentence =
                lag.nanoseconds ?? .max < 30 * Pace.tick
                ? "The mirror \(directory.record.id) follows \"\(configuration.cluster)\" (process \(getpid()))."
                : "The mirror is behind. \(follower.obstacle ?? "It catches up.")"
            if exchange(&said, with: sentence) != sentence { say(sentence) }
        }
        follower.noteCompleteness()
        try directory.flush()
    }

    /// Waits until a promotion has ended. Returns the directory if it is still a mirror.
    private func reopen(until isCancelled: () -> Bool) throws -> MirrorDirectory? {
        // The promotion removes its request when it has the lock. A promotion that was killed does not.
        let patience = now() + Pace.silenceMax
        while !isCancelled() {
            usleep(20_000)
            guard access("\(path)/\(Self.requestFile)", F_OK) != 0 || now() > patience else { continue }
            // The promotion holds the lock until it has ended.
            guard (try? LocalDisk(path).lock()) != nil else { continue }
            guard try MirrorDirectory.owner(of: LocalDisk(path))?.node == MirrorDirectory.ownerName else { return nil }
            do { return try MirrorDirectory(at: path, cluster: configuration.cluster) } catch LogError.locked {
                // Another promotion has taken the lock meanwhile.
            }
        }
        return nil
    }

    func makeFollower(_ directory: MirrorDirectory, scrubs: Bool) throws -> (Follower, MemberFinder) {
        var configuration = configuration
        if configuration.seeds.isEmpty { configuration.seeds = directory.record.seeds }
        directory.record.seeds = configuration.seeds
        if !configuration.seeds.isEmpty {
            configuration.seeds += directory.record.addresses.filter { !directory.record.seeds.contains($0) }
        }
        try directory.flush()
        let credentials = try ChannelCredentials(
            configuration, betweenHosts: !configuration.seeds.isEmpty, logger: logger)
        let finder = MemberFinder(configuration, logger: logger)
        return (try Follower(directory, Channels(credentials), scrubs: scrubs) { finder.members }, finder)
    }
}

/// Knows the members of the primary cluster, as a client of that cluster.
final class MemberFinder {
    private final class Connection: Sendable { let outcome = Mutex<Result<Client, LockstepError>?>(nil) }

    private let connection = Connection()
    private let task: Task<Void, Never>

    init(_ configuration: ClientConfiguration, logger: Logger) {
        task = Task { [connection] in
            while !Task.isCancelled {
                do {
                    let client = try await Client.connect(configuration, logger: logger)
                    return connection.outcome.withLock { $0 = .success(client) }
                } catch let error as LockstepError where error.code != .joinTimedOut {
                    return connection.outcome.withLock { $0 = .failure(error) }
                } catch {
                    // The mirror waits for its cluster for any time, and a cancellation ends the loop.
                }
            }
        }
    }

    deinit { task.cancel() }

    /// The members; none before the client has connected. ``mistake`` has the error of a connection that has failed.
    var members: [View.Member] { connection.outcome.withLock { try? $0?.get() }?.members ?? [] }

    /// The reason why the cluster will never accept this client, such as a wrong key.
    var mistake: LockstepError? {
        connection.outcome.withLock { if case .failure(let error)? = $0 { error } else { nil } }
    }
}

extension MirrorDirectory {
    func checkIsNotReplaced() throws {
        guard record.isReplaced else { return }
        throw LockstepError(
            .invalidConfiguration,
            "Another mirror has replaced \"\(store.disk.path)\", so this directory can neither follow nor be promoted. Use that mirror."
        )
    }
}
