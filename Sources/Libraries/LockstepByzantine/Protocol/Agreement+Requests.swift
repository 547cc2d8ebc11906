// The queue of the clients' requests, from which the leader takes its batches. Every other party keeps the same queue,
// to notice a leader that leaves a request waiting.
extension Agreement {
    /// Queues the new requests among some messages, and answers again the requests that were executed already.
    mutating func receiveRequests(among messages: [Message], _ context: PartyContext) {
        var queueIndexOfClient: [[UInt8]: Int] = [:]
        for (index, request) in pendingRequests.enumerated() {
            queueIndexOfClient[request.client] = index
        }

        var repeatedReplies: [Reply] = []
        for case .request(let request) in messages {
            if context.executor.hasExecuted(request.number, of: request.client) {
                if let reply = context.executor.cachedReply(to: request) { repeatedReplies.append(reply) }
            } else if let index = queueIndexOfClient[request.client] {
                // A client has one request under way, so a higher number means that it has given up the queued request.
                if request.number > pendingRequests[index].number { pendingRequests[index] = request }
            } else {
                queueIndexOfClient[request.client] = pendingRequests.count
                pendingRequests.append(request)
            }
        }
        context.answer(repeatedReplies)
        chooseTimedRequests()
    }

    /// The oldest pending requests that fit into one batch.
    var oldestRequests: Batch {
        var batch: Batch = []
        var bytes = 0
        for request in pendingRequests.prefix(CommitteeParameters.batchCountMax) {
            bytes += request.byteCount
            if bytes > CommitteeParameters.batchBytesMax { break }
            batch.append(request)
        }
        return batch
    }

    /// Moves the clients of an executed batch to the back of the queue.
    ///
    /// A client's next request may have replaced the executed request in the queue, and would stay ahead of other clients.
    mutating func moveServedClientsToBack(after batch: Batch) {
        let servedClients = Set(batch.map(\.client))
        let unserved = pendingRequests.filter { !servedClients.contains($0.client) }
        let served = pendingRequests.filter { servedClients.contains($0.client) }
        pendingRequests = unserved + served
    }

    /// Removes the executed requests from the queue, and restarts the view-change timer if no timed request is left.
    mutating func forgetExecutedRequests(_ context: PartyContext) {
        let executor = context.executor
        pendingRequests.removeAll { executor.hasExecuted($0.number, of: $0.client) }

        // A view counts as making progress only if it executes requests for which the timer has run.
        guard !timedRequests.isEmpty else { return }
        timedRequests = timedRequests.filter { client, number in !executor.hasExecuted(number, of: client) }
        if timedRequests.isEmpty, isViewActive {
            timerTicks = 0
            lastViewWithProgress = view
        }
        chooseTimedRequests()
    }

    /// Lets the view-change timer run for the oldest requests, unless it runs for some requests already.
    ///
    /// The timer covers a whole batch, so that a leader cannot stay in office by ordering one request for each timeout.
    private mutating func chooseTimedRequests() {
        guard timedRequests.isEmpty else { return }
        for request in oldestRequests {
            timedRequests[request.client] = request.number
        }
    }

    /// Sends the leader the pending requests that it should have proposed by now. Their clients may not have reached it.
    func forwardOverdueRequests(_ context: PartyContext) {
        var overdue = timedRequests
        // A request is not overdue if the batch in flight has that request, or a later request of the same client.
        let proposedRequests = proposals[nextSequence]?.batch ?? []
        for request in proposedRequests {
            if let number = overdue[request.client], request.number >= number { overdue[request.client] = nil }
        }
        let requests = pendingRequests.filter { overdue[$0.client] != nil }
        guard let oldest = requests.first else { return }

        // The oldest request goes to all parties, so that their timers run too if the leader ignores it. One request is
        // enough for that, so the other requests go only to the leader.
        context.broadcast(.request(oldest))
        for request in requests.dropFirst() {
            context.send(.request(request), to: context.parameters.leader(of: view))
        }
    }
}
