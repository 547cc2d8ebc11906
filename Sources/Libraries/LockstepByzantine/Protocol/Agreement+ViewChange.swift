// The view change, which replaces a leader that makes no progress:
//
// 1. A party whose timer expires sends a **wish** for the next view, and goes on working in its current view.
// 2. When a quorum wishes for a view, the party enters that view, and sends its leader a view-change message.
// 3. The leader begins the view with a new-view message, which holds the view-change messages of a quorum.
// 4. Every party works out from the new-view message which batch the leader may propose first.
//
// Wishes are no part of PBFT. They ensure that no party leaves a view alone (Bravo, Chockler and Gotsman, *Making
// Byzantine Consensus Live*, 2020).
extension Agreement {
    /// The most times that the timeout doubles. The bound keeps the shift from overflowing, and lets a committee recover
    /// within minutes after a long outage: 256 times the default of 2 seconds.
    private static let timeoutDoublingsMax: UInt64 = 8

    // MARK: - 1. The timer and the wishes

    /// Returns true if the view-change timer runs. An idle party needs no ticks, and so writes nothing to its disk.
    package func needsTicks(_ context: PartyContext) -> Bool {
        let hasWishedToLeave = wishedView(of: context.index) > view
        if hasWishedToLeave { return false }
        return !pendingRequests.isEmpty || !isViewActive || rejectsLeader(context)
    }

    /// Advances the view-change timer by one tick, and wishes for the next view if the timer has expired.
    mutating func advanceTimer(_ context: PartyContext) {
        guard needsTicks(context), context.injectedBug != .viewChange else { return }
        let firstTimeout = context.parameters.viewChangeTimeoutTicks
        let doublings = min(view - lastViewWithProgress, Self.timeoutDoublingsMax)
        let timeout = firstTimeout << Int(doublings)

        timerTicks += 1
        if timerTicks == firstTimeout / 2 { forwardOverdueRequests(context) }
        if timerTicks >= timeout || rejectsLeader(context) {
            broadcastVote(Statement(.wish, view: view + 1), context)
        }
    }

    /// Returns true if the leader is a proven liar, and should be replaced without waiting for the timer.
    private func rejectsLeader(_ context: PartyContext) -> Bool {
        let isProvenLiar = evidence[context.parameters.leader(of: view)] != nil
        // With more than f proven liars, rejecting them all might leave no leader.
        return isProvenLiar && evidence.count <= context.parameters.tolerance
    }

    /// Returns the highest view that a party is known to wish for; 0 if the party has sent no wish.
    func wishedView(of party: Int) -> UInt64 { votes.latest(.wish, of: party)?.statement.view ?? 0 }

    /// Returns the highest view that at least `count` parties wish to reach.
    private func highestView(wishedBy count: Int, _ context: PartyContext) -> UInt64 {
        let descending = context.parameters.parties.map(wishedView).sorted(by: >)
        return descending[count - 1]
    }

    /// Repeats a wish of f + 1 parties, because at least one of them is honest.
    mutating func joinWish(_ context: PartyContext) -> Bool {
        let wished = highestView(wishedBy: context.parameters.weakQuorum, context)
        guard wished > wishedView(of: context.index) else { return false }
        broadcastVote(Statement(.wish, view: wished), context)
        return true
    }

    // MARK: - 2. The view-change message

    /// Enters the view that a quorum wishes for, and tells its leader what this party has executed and prepared.
    mutating func startViewChange(_ context: PartyContext) -> Bool {
        let wished = highestView(wishedBy: context.parameters.threshold(of: .wish), context)
        guard wished > view else { return false }
        enter(wished)

        let own = makeViewChange(context)
        viewChanges[context.index] = own
        if !context.leads(view) {
            context.send(.viewChange(own.change, own.batch), to: context.parameters.leader(of: view))
        }
        return true
    }

    private func makeViewChange(_ context: PartyContext) -> ViewChangeWithBatch {
        let reported = context.injectedBug == .reportPrepared ? nil : prepared
        let digest = ViewChange.digest(ofPrepared: reported?.certificate)
        let signed = context.sign(Statement(.viewChange, view: view, sequence: lastExecuted, digest: digest))
        let change = ViewChange(signed, proof: lastExecutedProof, prepared: reported?.certificate)
        return ViewChangeWithBatch(change: change, batch: reported?.batch ?? [])
    }

    /// Leaves the current view for a later view, which is not active until its new-view message arrives.
    private mutating func enter(_ laterView: UInt64) {
        view = laterView
        newView = nil
        proposals = [:]
        viewChanges = viewChanges.filter { $0.value.change.view >= laterView }
        timerTicks = 0
        // Clients send their requests again. The request of a removed client would spoil the batches of every leader.
        pendingRequests = []
        timedRequests = [:]
    }

    /// Keeps another party's latest view-change message, if it is for a view that this party leads.
    mutating func receive(_ message: ViewChangeWithBatch, _ context: PartyContext) {
        let change = message.change
        record(change.signed, context)
        let sender = change.signed.party
        guard sender != context.index, context.leads(change.view) else { return }
        let knownView = viewChanges[sender]?.change.view ?? 0
        if change.view > knownView { viewChanges[sender] = message }
    }

    // MARK: - 3. The new-view message

    /// Begins the current view, if this party leads it and has the view-change messages of a quorum.
    mutating func sendNewView(_ context: PartyContext) -> Bool {
        guard !isViewActive, context.leads(view) else { return false }
        let received = context.parameters.parties.compactMap { viewChanges[$0] }
        let changes = received.map(\.change).filter { $0.view == view }
        guard changes.count >= context.parameters.threshold(of: .viewChange) else { return false }

        let signed = context.sign(Statement(.newView, view: view, digest: NewView.digest(of: changes)))
        let message = NewView(signed, changes: changes)
        context.broadcast(.newView(message))
        accept(message, context)

        // The batch is copied now, because a faulty sender could replace its view-change message by a later message.
        let digest = message.certificateToRepropose?.statement.digest
        let carrier = received.first { $0.change.prepared?.statement.digest == digest }
        batchToRepropose = carrier?.batch ?? []
        return true
    }

    /// Makes the view of a new-view message the active view, unless this party is past that point.
    mutating func accept(_ message: NewView, _ context: PartyContext) {
        record(message.signed, context)
        if message.view > view { enter(message.view) }
        guard message.view == view, !isViewActive else { return }
        newView = message
        timerTicks = 0
    }

    // MARK: - 4. The first batch of a view

    /// The batches that the current view allows for the next sequence number.
    enum NextBatchRule {
        /// No batch, because the leader has not begun the view.
        case awaitingNewView
        /// No batch, because an earlier view has decided the number. This party must catch up.
        case alreadyDecided
        /// Only the batch with this digest, because an earlier view may have decided that batch.
        case reproposal(Digest)
        case anyBatch
    }

    var nextBatchRule: NextBatchRule {
        guard let newView else { return view == 0 ? .anyBatch : .awaitingNewView }
        if lastExecuted < newView.lastDecided { return .alreadyDecided }
        if lastExecuted == newView.lastDecided, let certificate = newView.certificateToRepropose {
            return .reproposal(certificate.statement.digest)
        }
        return .anyBatch
    }

    /// Returns true if the batch with a digest cannot conflict with a decision of an earlier view.
    func viewAllowsBatch(_ digest: Digest, _ context: PartyContext) -> Bool {
        switch nextBatchRule {
        case .awaitingNewView: false
        case .alreadyDecided: context.injectedBug == .floor
        case .reproposal(let required): digest == required || context.injectedBug == .requiredBatch
        case .anyBatch: true
        }
    }
}
