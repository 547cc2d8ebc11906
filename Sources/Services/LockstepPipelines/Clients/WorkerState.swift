/// A worker's side of the protocol: it has at most one batch, and the results count only on the connection that has sent the batch.
struct WorkerState: ClientRole {
    struct Batch {
        let inputs: [Value]
        /// True if a worker has died with this request. The worker then confirms its start.
        let isSuspect: Bool
        /// True if the worker may keep large results, and send only references to them.
        let mayKeep: Bool
    }

    /// The progress of the greeting on the present connection.
    private enum Phase {
        case awaitingWelcome
        /// The worker still runs a batch of an earlier connection, so it has not sent `ready` yet.
        case welcomed
        case ready
    }

    let hello: Hello
    var outbox: [Packet] = []
    /// The results that this worker keeps for other workers.
    let keptResults = KeptResults()
    /// True while the worker runs a batch, which may be one of an earlier connection.
    private(set) var isBusy = false
    /// The batch that has arrived on the present connection.
    private(set) var batch: Batch?
    private var phase = Phase.awaitingWelcome

    init(_ graph: Graph, stage: Int, _ launched: Launched?) { hello = .worker(graph, stage: stage, launched) }

    var hasNews: Bool { batch != nil && !isBusy }

    /// Returns the inputs of the next batch, if one has arrived.
    mutating func start() -> [Value]? {
        guard !isBusy, let batch else { return nil }
        isBusy = true
        if batch.isSuspect { outbox.append(Packet(.started)) }
        return batch.inputs
    }

    /// Ends the running batch. Its results are dropped if the batch has come on an earlier connection.
    mutating func finish(with packet: Packet) {
        isBusy = false
        if batch == nil {
            sendReadyIfIdle()
        } else {
            batch = nil
            outbox.append(packet)
        }
    }

    private mutating func sendReadyIfIdle() {
        guard phase == .welcomed, !isBusy else { return }
        phase = .ready
        outbox.append(Packet(.ready))
    }

    mutating func receive(_ packet: Packet, at time: Int64) {
        switch packet.message {
        case .welcome:
            if phase == .awaitingWelcome { phase = .welcomed }
            sendReadyIfIdle()
        case .batch(let isSuspect, let mayKeep):
            batch = Batch(inputs: packet.values, isSuspect: isSuspect, mayKeep: mayKeep)
        case .release(let numbers): keptResults.remove(numbers)
        // A dispatcher sends the other messages only to callers and launchers.
        default: break
        }
    }

    mutating func disconnect() {
        batch = nil
        phase = .awaitingWelcome
        keptResults.removeAll()
    }

    func tick(at time: Int64, problem: String?) {}
}
