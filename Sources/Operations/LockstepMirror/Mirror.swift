import Glibc
import Lockstep
import LockstepLog
import Logging

/// A copy of a cluster's durable groups in another region. `lockstep mirror` is its command.
package struct Mirror: Sendable {
    /// The interval at which a running mirror looks whether it has news for its operator, in nanoseconds.
    private static let statusInterval = 10 * Timing.tick
    /// The lag from which a running mirror says that it is behind. It is well above the lag of a short stall.
    private static let behindLag = 30 * Timing.tick
    /// The pause between two looks at a promotion. It is longer than the promotion's pause between two tries of the lock.
    private static let reopenPauseMicroseconds: UInt32 = 20_000

    let path: String
    /// The means to reach the primary cluster. Without seeds, those of the last run are used.
    let configuration: ClientConfiguration
    let logger: Logger

    package init(in path: String, _ configuration: ClientConfiguration, logger: Logger) {
        self.path = LocalDisk(path).path
        self.configuration = configuration
        self.logger = logger
    }

    /// The file with which a promotion asks a running mirror for its directory.
    var promotionRequestPath: String { "\(path)/promotion-request" }

    private var isPromotionRequested: Bool { access(promotionRequestPath, F_OK) == 0 }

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
                // No reference may outlive this call, because a promotion needs the directory's lock.
                try directory.take().map { try follow(into: $0, replacing: replaced, until: isCancelled, say) }
                guard !isCancelled() else { return }
                say("The mirror pauses for a promotion.")
                directory = try reopenAfterPromotion(until: isCancelled)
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
        unlink(promotionRequestPath)

        var lastSentence: String?
        var nextStatusAt = now() + Self.statusInterval
        while !isCancelled(), !isPromotionRequested {
            try follower.turn(clock: now)
            try finder.checkIsNotRefused()

            let hasFirstCut = lastSentence == nil && follower.lagMeter.covered != nil
            guard hasFirstCut || now() >= nextStatusAt else { continue }
            nextStatusAt = now() + Self.statusInterval
            for damage in follower.damage {
                say("\(damage) The mirror fetches the group again.")
            }
            let sentence = describe(follower)
            if sentence != lastSentence { say(sentence) }
            lastSentence = sentence
        }
        follower.recordTimeOfCut()
        try directory.flush()
    }

    private func describe(_ follower: Follower) -> String {
        guard follower.lag(at: now()).isBelow(Self.behindLag) else {
            return "The mirror is behind. \(follower.obstacle ?? "It catches up.")"
        }
        return "The mirror \(follower.directory.record.id) follows \"\(configuration.cluster)\" (process \(getpid()))."
    }

    /// Waits until a promotion has ended. Returns the directory if the promotion has failed, so that it is still a mirror.
    private func reopenAfterPromotion(until isCancelled: () -> Bool) throws -> MirrorDirectory? {
        // The promotion removes its request when it has the lock. A promotion that was killed does not.
        let requestDeadline = now() + Timing.silenceMax
        while !isCancelled() {
            usleep(Self.reopenPauseMicroseconds)
            if isPromotionRequested, now() <= requestDeadline { continue }
            // The promotion holds the lock until it has ended, so an error means to wait. The lock is released at once.
            guard (try? LocalDisk(path).lock()) != nil else { continue }
            guard try MirrorDirectory.owner(of: LocalDisk(path))?.node == MirrorDirectory.ownerName else { return nil }
            do {
                return try MirrorDirectory(at: path, cluster: configuration.cluster)
            } catch LogError.locked {
                // Another promotion has taken the lock meanwhile.
            }
        }
        return nil
    }

    /// Returns a follower for a directory, and the client from which the follower learns the members of the cluster.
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
