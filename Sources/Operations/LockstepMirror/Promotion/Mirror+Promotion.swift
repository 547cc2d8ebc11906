import Glibc
import Lockstep
import LockstepLog

extension Mirror {
    /// The bytes that must arrive for a planned promotion to extend its timeout. A trickle does not count as progress.
    private static let progressBytesMin = 1 << 20
    /// The pause between two tries of the lock that a running mirror holds.
    private static let lockPauseMicroseconds: UInt32 = 10_000

    /// Turns the mirror's directory into the data directory of one node of a new cluster. A running mirror hands the directory over.
    ///
    /// - Parameters:
    ///   - node: The name of that node; nil for the first name among the members of the primary cluster.
    ///   - cluster: The name of the new cluster; nil for the name of the primary cluster.
    ///   - acceptsLoss: False stops the primary cluster, and takes all its updates. True does not ask that cluster, and waits until
    ///     its leases have ended.
    ///   - say: Gets the steps, as sentences.
    /// - Returns: The owner of the data directory.
    /// - Throws: ``LockstepError``. The directory is still a mirror then.
    package func promote(
        to node: String? = nil, of cluster: String? = nil, acceptsLoss: Bool, say: @escaping @Sendable (String) -> Void
    ) async throws -> LogOwner {
        try await runBlocking(named: "lockstep-mirror") { isCancelled in
            let directory = try takeDirectory()
            try directory.checkIsNotReplaced()
            // The checks come before the primary cluster is stopped.
            var cut = try verifiedCut(in: directory)
            let revoker = LeaseRevoker(
                directory: directory,
                connect: { try Channels(ChannelCredentials(configuration, betweenHosts: true, logger: logger)) },
                pause: { nanoseconds in usleep(UInt32(nanoseconds / 1000)) })

            // An earlier attempt may have ended the primary cluster already, and taken all its updates.
            if !directory.record.isDrained {
                if acceptsLoss {
                    say(describeLoss(in: directory, cut))
                } else {
                    try revoker.checkWitnessesAgree(promotions: formerPromotions(in: directory, cut))
                    try drain(into: directory, from: cut, until: isCancelled, say)
                    cut = try verifiedCut(in: directory)
                }
            }
            try revoker.endLeases(promotions: formerPromotions(in: directory, cut), until: isCancelled, say)
            guard !isCancelled() else { throw CancellationError() }

            let owner = LogOwner(
                cluster: cluster ?? directory.store.manifest.owner.cluster,
                node: node ?? directory.record.policies.keys.min() ?? "a")
            try convert(directory, toDataDirectoryOf: owner, with: cut)
            if directory.record.policies.values.contains(.stopWithMirror) {
                say(
                    "The new cluster has no mirror yet. With the fence `stop-with-mirror`, it serves nothing until a mirror follows it."
                )
            }
            return owner
        }
    }

    /// Returns the number of promotions that the cluster has had before this promotion.
    private func formerPromotions(in directory: MirrorDirectory, _ cut: [String: GroupHistory]) -> Int {
        cut.values.compactMap(\.stored.vote.promotions).reduce(directory.record.promotions, max)
    }

    /// Makes the mirror's directory a node's data directory, in one write of the manifest.
    private func convert(
        _ directory: MirrorDirectory, toDataDirectoryOf owner: LogOwner, with cut: [String: GroupHistory]
    ) throws {
        // A new origin keeps the directories of the former cluster out. Origin 0 means "no history".
        let origin = max(1, randomNumber())
        let promotions = formerPromotions(in: directory, cut) + 1
        let record = try WireWriter.bytes(of: NodeRecord(promotions: promotions))
        try directory.store.change { manifest in
            manifest.owner = owner
            manifest.mirroring = record
            manifest.groups = cut.mapValues { [deletionTime = manifest.lastDeletionTime] history in
                var history = history
                history.restore(as: origin, afterDeletionAt: deletionTime)
                history.stored.vote.promotions = promotions
                return history
            }
        }
    }

    /// Locks the directory, after a running mirror has released it.
    private func takeDirectory() throws -> MirrorDirectory {
        let deadline = now() + Timing.promotionTimeout
        defer { unlink(promotionRequestPath) }
        while true {
            do {
                return try MirrorDirectory(at: path, cluster: nil)
            } catch LogError.locked {
                guard now() < deadline else {
                    throw LockstepError(
                        .timedOut,
                        "Another process keeps \"\(path)\". Wait for its promotion, or end its `lockstep mirror run`.")
                }
                close(open(promotionRequestPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600))
                usleep(Self.lockPauseMicroseconds)
            }
        }
    }

    /// Returns the history of each group up to the cut, after reading the files that the new cluster will need.
    private func verifiedCut(in directory: MirrorDirectory) throws -> [String: GroupHistory] {
        guard !directory.groups.isEmpty else {
            throw LockstepError(
                .invalidConfiguration,
                "\"\(path)\" has no state to promote yet. Let `lockstep mirror run` follow a cluster with durable groups first."
            )
        }
        return try directory.groups.keys.reduce(into: [:]) { cut, group in
            do {
                cut[group] = try directory.verifiedCut(of: group)
            } catch {
                throw LockstepError(
                    .storageFailed,
                    """
                    The mirror was not promoted, because its copy of "\(group)" cannot be read. \(error) If the cluster still runs, let \
                    `lockstep mirror run` fetch the group again. Otherwise restore a backup.
                    """)
            }
        }
    }

    // MARK: - A forced promotion

    /// Returns the lines that tell an operator which updates a forced promotion may lose, and how the fence is set.
    private func describeLoss(in directory: MirrorDirectory, _ cut: [String: GroupHistory]) -> String {
        var lines: [String] = []
        let lacking = directory.record.dormantLogs?.groups(aheadOf: cut) ?? []
        for group in lacking {
            lines.append("The mirror lacks answered updates of \"\(group)\", because no member hosted that group.")
        }
        if let time = directory.record.completeUntil {
            let scope = lacking.isEmpty ? "every update" : "every update of the other groups"
            lines.append(
                "The mirror has \(scope) that was answered before \(timeText(time)). Later updates may be lost.")
        } else {
            lines.append("Updates after these may be lost.")
        }
        for (group, history) in cut.sorted(by: { $0.key < $1.key }) {
            let end = history.end
            let time = end.version > 0 ? " of \(timeText(end.time))" : ""
            lines.append("  \"\(group)\": up to version \(end.version)\(time)")
        }
        lines.append(describeFences(directory.record.policies))
        return lines.joined(separator: "\n")
    }

    private func describeFences(_ policies: [String: Mirroring.Policy]) -> String {
        let unfenced = policies.filter { $0.value == .noFence }.keys.sorted()
        guard unfenced.isEmpty else {
            return """
                These nodes have no fence: \(unfenced.joined(separator: ", ")). Make sure that they have ended, and cannot start again. \
                Otherwise both regions serve.
                """
        }
        let fences = Set(policies.values.map(\.description)).sorted()
        return "The fence is \(fences.joined(separator: " and "))."
    }

    private func timeText(_ nanosecondsSince1970: Int64) -> String {
        utcText(Int(nanosecondsSince1970 / 1_000_000_000))
    }

    // MARK: - A planned promotion

    /// Catches up, stops the primary cluster, takes its last updates, and ends its members for good.
    private func drain(
        into directory: MirrorDirectory, from cut: [String: GroupHistory], until isCancelled: () -> Bool,
        _ say: (String) -> Void
    ) throws {
        say(
            "The promotion catches up with \"\(directory.store.manifest.owner.cluster)\", stops that cluster, and takes its last updates."
        )
        let (follower, finder) = try makeFollower(directory, scrubs: false)
        try catchUpAndPause(follower, finder, until: isCancelled)
        follower.recordTimeOfCut()

        let problem: String
        if let dormant = follower.dormantLogs.groups(aheadOf: cut).first {
            problem =
                "it lacks updates of \"\(dormant)\", which no member hosts. Host that group, or remove it with `lockstep group delete`."
            try resumeCluster(follower)
        } else if let reading = follower.finalReading {
            directory.record.isDrained = try follower.supersede(after: reading, clock: now)
            if directory.record.isDrained { return try directory.flush() }
            problem = "the cluster has changed while its members were ended, so it may have answered further updates."
        } else {
            problem = "it could not take the last updates. \(follower.obstacle ?? "The cluster does not answer.")"
            try resumeCluster(follower)
        }
        try directory.flush()
        throw LockstepError(
            .timedOut,
            """
            The mirror was not promoted, because \(problem)
            A member that is still paused serves again when `lockstep mirror run` reaches it.

            \(describeLoss(in: directory, try verifiedCut(in: directory)))
            Try again. If the cluster is lost, add --accept-loss.
            """)
    }

    /// Turns the follower until the members are paused and the cut has all their entries, or until progress stops.
    private func catchUpAndPause(_ follower: Follower, _ finder: MemberFinder, until isCancelled: () -> Bool) throws {
        var deadline = now() + Timing.promotionTimeout
        var bytesAtLastProgress = 0
        while !isCancelled(), now() < deadline, follower.finalReading == nil {
            try follower.turn(clock: now)
            try finder.checkIsNotRefused()
            // The cluster serves until the rest is small, which also shows that it has this mirror's history.
            if follower.lag(at: now()).isBelow(Timing.leaseTerm) { follower.phase = .pausing }

            let newBytes = follower.logs.bytesReceived - bytesAtLastProgress
            if newBytes > Self.progressBytesMin, !follower.isCutBlocked {
                deadline = now() + Timing.promotionTimeout
                bytesAtLastProgress = follower.logs.bytesReceived
            }
        }
    }

    /// Lets the paused members serve again, and waits a while for their confirmations.
    private func resumeCluster(_ follower: Follower) throws {
        follower.phase = .following
        let deadline = now() + Timing.silenceMax
        repeat {
            try follower.turn(clock: now)
        } while follower.hasPausedMember && now() < deadline
    }
}
