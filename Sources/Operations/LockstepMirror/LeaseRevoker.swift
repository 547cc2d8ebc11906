import Lockstep

/// The step of a promotion that ends the leases of the former cluster.
struct LeaseRevoker {
    /// The locked directory of the mirror, which grants no lease while a promotion has the lock.
    let directory: MirrorDirectory
    /// Returns new channels for calling a witness.
    let connect: () throws -> any Transport
    /// Blocks for some nanoseconds.
    let pause: (Int64) -> Void

    private var witnesses: Set<NodeAddress> { Set(directory.record.policies.values.compactMap(\.witness)) }

    /// Throws if a witness would refuse the promotion. It revokes nothing.
    func checkWitnessesAgree(promotions: Int) throws {
        for witness in witnesses { _ = try revoke(at: witness, promotions: promotions, isTrial: true) }
    }

    /// Stops the grants of all witnesses, and blocks until no node with a fence can serve, or until the promotion is cancelled.
    func endLeases(promotions: Int, until isCancelled: () -> Bool, _ say: (String) -> Void) throws {
        // The mirror has granted no lease since it was stopped.
        var leaseEnd = now() + Pace.grantTerm
        for witness in witnesses {
            if let end = try revoke(at: witness, promotions: promotions, isTrial: false) {
                leaseEnd = max(leaseEnd, end)
            } else {
                say(
                    "The witness at \(witness) does not answer. The former cluster has ended, so the promotion goes on."
                )
            }
        }
        guard !directory.record.isDrained, Set(directory.record.policies.values) != [.noFence] else { return }
        say("The promotion waits until the leases of the former cluster have ended.")
        while now() < leaseEnd, !isCancelled() { pause(Pace.tick / 10) }
    }

    /// Stops the leases of a witness, and returns the time at which its last lease has ended. Returns nil if the witness does not
    /// answer, and the promotion does not depend on it.
    private func revoke(at address: NodeAddress, promotions: Int, isTrial: Bool) throws -> Int64? {
        let isNeeded = !isTrial && !directory.record.isDrained
        let attempt = directory.record.attempt ?? randomNumber()
        directory.record.attempt = attempt
        try directory.flush()
        let channels = try connect()
        var (link, flaw) = (Link<WitnessAnswer, WitnessRequest>?.none, String?.none)
        let deadline = now() + (isNeeded ? Mirror.patience : Pace.silenceMax)
        while now() < deadline {
            link = link ?? channels.open(to: .ofWitness(at: address)).map { Link($0, of: channels) }
            for (_, event) in channels.takeEvents(waitingUntil: now() + Pace.tick) {
                switch event {
                case .opened:
                    link?.send([
                        .revoke(promotions: promotions, mirror: directory.record.id, attempt: attempt, isTrial: isTrial)
                    ])
                case .closed(let problem):
                    link = nil
                    flaw = problem ?? flaw
                    pause(Pace.tick)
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
        guard isNeeded else { return nil }
        throw LockstepError(
            .timedOut,
            """
            The mirror was not promoted, because the witness at \(address) does not answer, and may still grant leases. \
            \(flaw ?? "Start the witness, or repair the link.") If the witness is lost for good, start a new one at that address.
            """)
    }
}

extension MirrorPolicy {
    fileprivate var witness: NodeAddress? { if case .witness(let address) = self { address } else { nil } }
}
