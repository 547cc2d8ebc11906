// A receiver that has lost its state never reports the outcomes of the calls that it had postponed. A timeout could not tell that from a
// receiver that is only suspended, and will still run the calls. So the sender asks the receiver.
extension ShardUpdate {
    /// The time for which a postponed call is without an outcome before each inquiry.
    fileprivate static let inquiryInterval = Duration.seconds(30)
    /// The most inquiries that one update begins.
    private static let inquiriesPerSweep = 1024
    /// The most abandoned calls that a shard remembers: as many as its outbox can have.
    private static let abandonedMax = 1 << 18

    /// The ticket for the postponed calls of other groups. It changes whenever calls may have been lost: with a new history of this
    /// shard, and with the repair that a new history of another shard needs. It is never 0.
    var ticketForGroups: Int64 {
        let repairs = max(shard.state.epoch - 1, 0)
        return Int64(bitPattern: StableHash.mix(system.context.history?.value ?? 0, UInt64(repairs)) | 1)
    }

    /// Answers an inquiry: throws if a call with this ticket may have been lost.
    func confirm(_ ticket: Int64) throws(LockstepError) {
        if ticket != ticketForGroups { throw Self.lostCall }
    }

    /// Asks the receivers about the postponed calls that are overdue.
    func beginInquiries() throws {
        shard.work.calls.isSweepPlanned = false
        var begun = 0
        var hasLaterCalls = false
        for (number, call) in shard.work.calls.pending {
            guard let postponement = call.postponement, let target = call.target else { continue }
            guard postponement.inquiryDue <= system.context.now.nanoseconds else {
                hasLaterCalls = true
                continue
            }
            guard begun < Self.inquiriesPerSweep else { return try shard.planSweep(after: .zero, in: system) }
            let question = try ShardMethod.inquire.call(postponement.ticket)
            let id = try system.add(callOfKeys: OutgoingCall(group: target, type: nil, call: question))
            let inquiry = nextCallNumber()
            shard.work.calls.sent[id] = inquiry
            shard.work.calls.pending[inquiry] = KeyCalls.Pending(
                sender: call.sender, keepsOutboxOrder: false, subject: postponement)
            shard.work.calls.pending[number]?.postponement = nil
            begun += 1
        }
        if hasLaterCalls { try shard.planSweep(in: system) }
    }

    /// Fails a call if its receiver has another ticket, or is gone. Any other answer, such as that of a skipped update, leads to a later inquiry.
    func endInquiry(about subject: KeyCalls.Postponement, with answer: EncodedOutcome) throws {
        guard case .failure(let error) = answer.answer,
            [.outcomeUnknown, .groupDeleted, .schemaMismatch].contains(error.code)
        else { return shard.notePostponed(subject.sent, ticket: subject.ticket, in: system) }
        guard let number = shard.work.calls.sent[subject.sent], let call = shard.work.calls.pending[number] else {
            return
        }
        if shard.work.calls.abandoned.count >= Self.abandonedMax, let first = shard.work.calls.abandoned.first {
            shard.work.calls.abandoned.remove(first)
        }
        shard.work.calls.abandoned.insert(subject.sent)
        let outcome = EncodedOutcome(.failure(Self.lostCall))
        try begin(Settlement(sent: subject.sent, number: number, sender: call.sender, outcome: outcome))
    }

    private static let lostCall = LockstepError(
        .outcomeUnknown,
        "The receiver has accepted the call, and was then restored, repaired, deleted or begun anew. Check its state before you repeat the call."
    )
}

extension Shard {
    package func notePostponed(_ id: EffectID, ticket: Int64, in system: LockstepSystem) {
        guard let number = work.calls.sent[id] else { return }
        let due = system.context.now + ShardUpdate.inquiryInterval
        work.calls.pending[number]?.postponement = .init(sent: id, ticket: ticket, inquiryDue: due.nanoseconds)
        do {
            try planSweep(in: system)
        } catch {
            log?.error("the inquiry about a postponed call cannot be planned", because: "\(error)")
        }
    }

    fileprivate func planSweep(after delay: Duration = ShardUpdate.inquiryInterval, in system: LockstepSystem) throws {
        guard !work.calls.isSweepPlanned else { return }
        _ = try system.setTimer(ShardMethod.sweep.call(0), due: system.context.now + delay)
        work.calls.isSweepPlanned = true
    }
}
