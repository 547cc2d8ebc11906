import Glibc
import Lockstep
import LockstepLog

extension Mirror {
    /// The time for which a promotion waits for an answer, or for the cut to get further entries.
    static let patience: Int64 = 10_000_000_000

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
            var promotions: Int {
                cut.values.map { $0.stored.vote.promotions ?? 0 }.reduce(directory.record.promotions, max)
            }
            let revoker = LeaseRevoker(
                directory: directory,
                connect: { try Channels(ChannelCredentials(configuration, betweenHosts: true, logger: logger)) },
                pause: { usleep(UInt32($0 / 1000)) })
            if !directory.record.isDrained, acceptsLoss {
                say(describeLoss(in: directory, cut))
            } else if !directory.record.isDrained {
                try revoker.checkWitnessesAgree(promotions: promotions)
                try drain(into: directory, from: cut, until: isCancelled, say)
                cut = try verifiedCut(in: directory)
            }
            try revoker.endLeases(promotions: promotions, until: isCancelled, say)
            guard !isCancelled() else { throw CancellationError() }
            let owner = LogOwner(
                cluster: cluster ?? directory.store.manifest.owner.cluster,
                node: node ?? directory.record.policies.keys.min() ?? "a")
            let origin = max(1, randomNumber())
            let count = promotions + 1
            let record = try WireWriter.bytes(of: NodeRecord(promotions: count))
            try directory.store.change { manifest in
                manifest.owner = owner
                manifest.mirroring = record
                manifest.groups = cut.mapValues { history in
                    var history = history
                    history.restore(as: origin)
                    history.stored.vote.promotions = count
                    return history
                }
            }
            if directory.record.policies.values.contains(.stopWithMirror) {
                say(
                    "The new cluster has no mirror yet. With the fence `stop-with-mirror`, it serves nothing until a mirror follows it."
                )
            }
            return owner
        }
    }

    /// Locks the directory, after a running mirror has released it.
    private func takeDirectory() throws -> MirrorDirectory {
        let request = "\(path)/\(Self.requestFile)"
        let deadline = now() + Self.patience
        defer { unlink(request) }
        while true {
            do {
                return try MirrorDirectory(at: path, cluster: nil)
            } catch LogError.locked {
                guard now() < deadline else {
                    throw LockstepError(
                        .timedOut,
                        "Another process keeps \"\(path)\". Wait for its promotion, or end its `lockstep mirror run`.")
                }
                close(open(request, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600))
                usleep(10_000)
            }
        }
    }

    private func verifiedCut(in directory: MirrorDirectory) throws -> [String: GroupHistory] {
        guard !directory.groups.isEmpty else {
            throw LockstepError(
                .invalidConfiguration,
                "\"\(path)\" has no state to promote yet. Let `lockstep mirror run` follow a cluster with durable groups first."
            )
        }
        return try directory.groups.keys.reduce(into: [:]) { cut, group in
            do { cut[group] = try directory.verifiedCut(of: group) } catch {
                throw LockstepError(
                    .storageFailed,
                    """
                    The mirror was not promoted, because its copy of "\(group)" cannot be read. \(error) If the cluster still runs, let \
                    `lockstep mirror run` fetch the group again. Otherwise restore a backup.
                    """)
            }
        }
    }

    private func describeLoss(in directory: MirrorDirectory, _ cut: [String: GroupHistory]) -> String {
        let time = directory.record.completeUntil.map { utcText(Int($0 / 1_000_000_000)) }
        let bound = time.map {
            "The mirror has every update that was answered before \($0). Later updates may be lost."
        }
        let lines = cut.sorted { $0.key < $1.key }.map { group, history in
            let end = history.end
            return "  \"\(group)\": up to version \(end.version)"
                + (end.version > 0 ? " of \(utcText(Int(end.time / 1_000_000_000)))" : "")
        }
        let unfenced = directory.record.policies.filter { $0.value == .noFence }.keys.sorted()
        let danger = """
            These nodes have no fence: \(unfenced.joined(separator: ", ")). Make sure that they have ended, and cannot start again. \
            Otherwise both regions serve.
            """
        let fence =
            "The fence is \(Set(directory.record.policies.values.map(\.description)).sorted().joined(separator: " and "))."
        return ([bound ?? "Updates after these may be lost."] + lines + [unfenced.isEmpty ? fence : danger]).joined(
            separator: "\n")
    }

    /// Catches up, stops the primary cluster, takes its last updates, and ends its members for good.
    private func drain(
        into directory: MirrorDirectory, from cut: [String: GroupHistory], until isCancelled: () -> Bool,
        _ say: (String) -> Void
    ) throws {
        say(
            "The promotion catches up with \"\(directory.store.manifest.owner.cluster)\", stops that cluster, and takes its last updates."
        )
        let (follower, finder) = try makeFollower(directory, scrubs: false)
        var deadline = now() + Self.patience
        var bytes = 0
        while !isCancelled(), now() < deadline, follower.drained == nil {
            try follower.turn()
            if let error = finder.mistake { throw error }
            // The cluster serves until the rest is small, which also shows that it has this mirror's history.
            follower.pauses = follower.pauses || follower.lag.nanoseconds ?? .max < Pace.leaseTerm
            if follower.logs.bytesReceived > bytes + (1 << 20), !follower.isBlocked {
                deadline = now() + Self.patience
                bytes = follower.logs.bytesReceived
            }
        }
        follower.noteCompleteness()
        var problem = "it could not take the last updates. \(follower.obstacle ?? "The cluster does not answer.")"
        let dormant = follower.dormantGroup(beyond: cut)
        if let dormant {
            problem =
                "it lacks updates of \"\(dormant)\", which no member hosts. Host that group, or remove it with `lockstep group delete`."
        }
        if dormant == nil, let reading = follower.drained {
            directory.record.isDrained = try follower.supersede(after: reading)
            problem = "the cluster has changed while its members were ended, so it may have answered further updates."
        } else {
            follower.pauses = false
            deadline = now() + Pace.silenceMax
            repeat { try follower.turn() } while follower.hasPausedMember && now() < deadline
        }
        try directory.flush()
        guard !directory.record.isDrained else { return }
        throw LockstepError(
            .timedOut,
            """
            The mirror was not promoted, because \(problem)
            A member that is still paused serves again when `lockstep mirror run` reaches it.

            \(describeLoss(in: directory, try verifiedCut(in: directory)))
            Try again. If the cluster is lost, add --accept-loss.
            """)
    }
}
