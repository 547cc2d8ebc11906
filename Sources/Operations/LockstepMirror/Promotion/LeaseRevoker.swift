import Lockstep

/// The step of a promotion that ends the leases of the former cluster, so that the two clusters never serve together.
struct LeaseRevoker {
    /// The outcome of a request to a witness.
    private enum Revocation {
        /// The witness grants no more leases, and its last lease ends at this time.
        case agreed(lastLeaseEnd: Int64)
        /// The text is the error of the last connection, if an operator must fix its cause.
        case noAnswer(errorText: String?)
    }

    /// The locked directory of the mirror, which grants no lease while a promotion has the lock.
    let directory: MirrorDirectory
    /// Returns new channels for calling a witness.
    let connect: () throws -> any Transport
    /// Blocks for some nanoseconds.
    let pause: (Int64) -> Void

    private var witnesses: Set<NodeAddress> { Set(directory.record.policies.values.compactMap(\.witness)) }

    /// Throws if a witness would refuse the promotion. It revokes nothing, and passes over a witness that does not answer.
    func checkWitnessesAgree(promotions: Int) throws {
        for witness in witnesses {
            _ = try revoke(at: witness, promotions: promotions, isTrial: true, within: Timing.silenceMax)
        }
    }

    /// Stops the grants of all witnesses, and blocks until no node with a fence can serve, or until the promotion is cancelled.
    func endLeases(promotions: Int, until isCancelled: () -> Bool, _ say: (String) -> Void) throws {
        // After a planned promotion, no node is left that could use a lease.
        let hasClusterEnded = directory.record.isDrained
        let timeout = hasClusterEnded ? Timing.silenceMax : Timing.promotionTimeout
        // The mirror itself may have granted a lease just before it was stopped.
        var lastLeaseEnd = now() + Timing.grantTerm

        for witness in witnesses {
            switch try revoke(at: witness, promotions: promotions, isTrial: false, within: timeout) {
            case .agreed(let end):
                lastLeaseEnd = max(lastLeaseEnd, end)
            case .noAnswer(let errorText):
                guard hasClusterEnded else { throw noAnswerError(from: witness, errorText) }
                say(
                    "The witness at \(witness) does not answer. The former cluster has ended, so the promotion goes on."
                )
            }
        }

        let hasNoFence = Set(directory.record.policies.values) == [.noFence]
        if hasClusterEnded || hasNoFence { return }
        say("The promotion waits until the leases of the former cluster have ended.")
        while now() < lastLeaseEnd, !isCancelled() {
            pause(Timing.tick / 10)
        }
    }

    /// Asks a witness to stop its leases, and connects again until it answers or some nanoseconds have passed.
    ///
    /// - Throws: ``LockstepError`` if the witness refuses.
    private func revoke(at address: NodeAddress, promotions: Int, isTrial: Bool, within timeout: Int64) throws
        -> Revocation
    {
        let request = WitnessRequest.revoke(
            promotions: promotions, mirror: directory.record.id, attempt: try durableAttempt(), isTrial: isTrial)
        let channels = try connect()
        var link: Link<WitnessAnswer, WitnessRequest>?
        var lastErrorText: String?
        let deadline = now() + timeout

        while now() < deadline {
            if link == nil, let channel = channels.open(to: .ofWitness(at: address)) {
                link = Link(channel, of: channels)
            }
            for (_, event) in channels.takeEvents(waitingUntil: now() + Timing.tick) {
                switch event {
                case .opened:
                    link?.send([request])
                case .message(let piece, _):
                    guard let answer = link?.receive(piece).first else { continue }
                    if let end = try lastLeaseEnd(in: answer) { return .agreed(lastLeaseEnd: end) }
                case .closed(let errorText):
                    link = nil
                    if let errorText { lastErrorText = errorText }
                    pause(Timing.tick)
                }
            }
            if let link, link.isSilent { link.close() }
        }
        return .noAnswer(errorText: lastErrorText)
    }

    /// Returns the number by which a witness recognizes a repeat of this promotion. The number is on disk before its use.
    private func durableAttempt() throws -> UInt64 {
        let attempt = directory.record.attempt ?? randomNumber()
        directory.record.attempt = attempt
        try directory.flush()
        return attempt
    }

    /// Returns the time at which a witness's last lease ends; nil for an answer that is meant for a node.
    private func lastLeaseEnd(in answer: WitnessAnswer) throws -> Int64? {
        switch answer {
        case .revoked(let wait):
            return now() + wait
        case .refusal(let sentence):
            throw LockstepError(.invalidConfiguration, "The witness refuses the promotion. \(sentence)")
        case .grant, .superseded:
            return nil
        }
    }

    private func noAnswerError(from address: NodeAddress, _ errorText: String?) -> LockstepError {
        LockstepError(
            .timedOut,
            """
            The mirror was not promoted, because the witness at \(address) does not answer, and may still grant leases. \
            \(errorText ?? "Start the witness, or repair the link.") If the witness is lost for good, start a new one at that address.
            """)
    }
}

extension Mirroring.Policy {
    fileprivate var witness: NodeAddress? {
        if case .witness(let address) = self { address } else { nil }
    }
}
