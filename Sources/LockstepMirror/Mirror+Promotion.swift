import Glibc
import Lockstep
import LockstepLog

extension Mirror {
    /// The time for which a promotion waits for an answer, or for the cut to get further entries.
    private static let patience: Int64 = 10_000_000_000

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
            // The mirror has granted no lease since.
            var leaseEnd = now() + Pace.grantTerm
            try directory.checkIsNotReplaced()
            // Before the primary cluster is stopped.
            var cut = try verifiedCut(in: directory)
            var hasEnded = false
            if acceptsLoss, !directory.record.isDrained { say(describeLoss(in: directory, cut)) }
            if !acceptsLoss, !directory.record.isDrained {
                hasEnded = try drain(into: directory, until: isCancelled, say)
                cut = try verifiedCut(in: directory)
            }
            let promotions = cut.values.map { $0.stored.vote.promotions ?? 0 }.max() ?? 0
            let policies = Set(directory.record.policies.values)
            for case .witness(let address) in policies {
                do {
                    leaseEnd = max(leaseEnd, try revoke(at: address, promotions: promotions, directory))
                } catch let error as LockstepError where directory.record.isDrained && error.code == .timedOut {
                    say(
                        "The witness at \(address) does not answer. The former cluster has stopped, so the promotion goes on."
                    )
                }
            }
            if !hasEnded, policies != [.noFence] {
                say("The promotion waits until the leases of the former cluster have ended.")
                while now() < leaseEnd, !isCancelled() { usleep(10_000) }
            }
            guard !isCancelled() else { throw CancellationError() }
            let owner = LogOwner(
                cluster: cluster ?? directory.store.manifest.owner.cluster,
                node: node ?? directory.record.policies.keys.min() ?? "a")
            let origin = max(1, randomNumber())
            try directory.store.change { manifest in
                (manifest.owner, manifest.mirroring) = (owner, nil)
                manifest.groups = cut.mapValues { history in
                    var history = history
                    history.restore(as: origin)
                    history.stored.vote.promotions = promotions + 1
                    return history
                }
            }
            return owner
        }
    }

    /// Locks the directory, after a running mirror has released it.
    private func takeDirectory() throws -> MirrorDirectory {
        let (request, deadline) = ("\(path)/\(Self.requestFile)", now() + Self.patience)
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
        return try directory.groups.keys.reduce(into: [:]) { $0[$1] = try directory.verifiedCut(of: $1) }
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
        return ([bound ?? "Updates after these may be lost."] + lines + (unfenced.isEmpty ? [] : [danger])).joined(
            separator: "\n")
    }

    /// Stops the primary cluster, and takes its last updates. Returns true if all its members have ended for good.
    private func drain(
        into directory: MirrorDirectory, until isCancelled: () -> Bool, _ say: (String) -> Void
    ) throws -> Bool {
        say(
            "The promotion stops the cluster \"\(directory.store.manifest.owner.cluster)\", and takes its last updates."
        )
        let (follower, finder) = try makeFollower(directory, pauses: true)
        var (deadline, bytes) = (now() + Self.patience, 0)
        while !isCancelled(), now() < deadline {
            try follower.turn()
            if let error = finder.mistake { throw error }
            if exchange(&bytes, with: follower.logs.bytesReceived) + (1 << 16) < bytes {
                deadline = now() + Self.patience
            }
            guard let hosts = follower.drainedHosts else { continue }
            follower.noteCompleteness()
            directory.record.isDrained = true
            try directory.flush()
            return try follower.supersede(hosts, by: now() + Pace.silenceMax)
        }
        throw LockstepError(
            .timedOut,
            """
            The mirror was not promoted, because it could not take the last updates. \(follower.obstacle ?? "The cluster does not answer.")
            Members that were reached serve again when `lockstep mirror run` runs.

            \(describeLoss(in: directory, try verifiedCut(in: directory)))
            If the cluster is lost, add --accept-loss.
            """)
    }

    /// Stops the leases of a witness, and returns the time at which its last lease has ended.
    private func revoke(at address: NodeAddress, promotions: Int, _ directory: MirrorDirectory) throws -> Int64 {
        let attempt = directory.record.attempt ?? randomNumber()
        directory.record.attempt = attempt
        try directory.flush()
        let channels = try Channels(ChannelCredentials(configuration, betweenHosts: true, logger: logger))
        var (link, flaw) = (Link<WitnessAnswer, WitnessRequest>?.none, String?.none)
        let deadline = now() + Self.patience
        while now() < deadline {
            link = link ?? channels.open(to: .ofWitness(at: address)).map { Link($0, of: channels) }
            for (_, event) in channels.takeEvents(waitingUntil: now() + Pace.tick) {
                switch event {
                case .opened:
                    link?.send([.revoke(promotions: promotions, mirror: directory.record.id, attempt: attempt)])
                case .closed(let problem):
                    (link, flaw) = (nil, problem ?? flaw)
                    usleep(100_000)
                case .message(let piece, _):
                    switch link?.receive(piece).first {
                    case .revoked(let wait): return now() + wait
                    case .refusal(let sentence):
                        throw LockstepError(.invalidConfiguration, "The witness refuses the promotion. \(sentence)")
                    default: break
                    }
                }
            }
            if link?.isSilent == true { link?.close() }
        }
        throw LockstepError(
            .timedOut,
            """
            The mirror was not promoted, because the witness at \(address) does not answer, and may still grant leases. \
            \(flaw ?? "Start the witness, or repair the link.") If the witness is lost for good, start a new one at that address.
            """)
    }
}
