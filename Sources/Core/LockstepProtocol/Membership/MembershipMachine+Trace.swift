import LockstepFabric

// Traces view changes, for the host's diagnostics. The trace affects no decision.
extension MembershipMachine {
    /// Takes note of how far a change of views has come.
    mutating func observe() {
        guard role == .member else { return }
        observeForming()
        for accuser in view.members { observeAccusations(of: accuser) }
        if phase == .wedging || phase == .wedged || !change.accusations.isEmpty { mark(.began) }
        guard phase == .wedged else { return }
        mark(.wedged)
        change.begin(ownSlot.promised)
        if followers(in: change.ballot) != nil { mark(.promised) }
        if ownSlot.accepted > 0 { mark(.proposed) }
    }

    private mutating func observeForming() {
        if ownSlot.isInstalled { lastChange?.mark(.installed, at: detector.lastStep) }
        guard hasFormed else { return }
        lastChange?.mark(.formed, at: detector.lastStep)
        finishLastChange()
    }

    private mutating func observeAccusations(of accuser: MemberRecord) {
        // A row that has not reached this view yet describes the previous one.
        guard let row = row(of: accuser), row.slot(view.number).tagged == view.number else { return }
        let suspects = row.suspects
        let dead = row.dead
        for accused in view.members where suspects.contains(accused.peer) {
            let isDeath = dead.contains(accused.peer)
            change.note(.init(accuser: accuser, accused: accused, isDeath: isDeath))
        }
    }

    private mutating func mark(_ phase: ViewChangeTrace.Phase) { change.mark(phase, at: detector.lastStep) }

    /// Records that the next view is decided.
    mutating func noteDecided(_ installation: Installation) {
        finishLastChange()
        mark(.decided)
        change.installation = installation
        lastChange = change
        change = ViewChangeTrace()
    }

    private mutating func finishLastChange() {
        if let finished = lastChange.take() { report = finished }
    }
}
