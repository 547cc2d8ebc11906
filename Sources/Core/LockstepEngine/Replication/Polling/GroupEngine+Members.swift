import LockstepFabric

// Calls that members send to this member alone.
extension GroupEngine {
    /// Runs a call between two updates, as soon as this replica is in the caller's view and has the state.
    ///
    /// - Parameter present: The node's view.
    mutating func serve(_ call: MemberCall, in present: UInt64) {
        restingView = nil
        if let reason = queue.refusal, hasFailed || call.view <= present { return call.refuse(reason.message) }
        guard let active, backlog == nil, !active.value.isSuspended, !isHeld, active.value.view.number >= call.view
        else {
            return keepEarly(call)
        }
        run(call)
    }

    private mutating func keepEarly(_ call: MemberCall) {
        let full = CallLimit.refusal(at: early.count, waitingFor: "the replica of \"\(group)\"")
        if let full { call.refuse(full.message) } else { early.append(call) }
    }

    /// Runs the calls that have waited for the present view.
    mutating func serveEarly() {
        guard let view = active?.value.view.number, !early.isEmpty else { return }
        let calls = early
        early = []
        for call in calls { serve(call, in: view) }
    }

    /// Refuses the calls that wait for this replica to be ready.
    mutating func refuseEarly(_ reason: LockstepError) {
        for call in early { call.refuse(reason.message) }
        early = []
    }

    private func run(_ call: MemberCall) {
        guard call.deadline > now() else { return call.refuse("The call's deadline has passed.") }
        if call.way == .local {
            guard let queries = features.queries else {
                return call.refuse("The group has no methods. Call a group that hosts an actor.")
            }
            return queries.serve(call)
        }
        let reply = PendingReply(onCancel: .waitsOn)
        queue.ask(OutgoingQuery(content: .asked(call), way: call.way, deadline: call.deadline, reply: reply))
        reply.whenAnswered {
            guard let error = reply.failure else { return }
            // The thread that fails a query may hold locks that the refusal needs.
            Task { call.refuse((error as? LockstepError)?.message ?? "\(error)") }
        }
    }
}
