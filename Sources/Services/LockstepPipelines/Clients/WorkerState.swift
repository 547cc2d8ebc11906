import DequeModule

/// A worker's side of the protocol. Its results and pieces count only on the connection that has sent their batch.
///
/// The worker numbers all requests that it gets. The dispatcher counts these **tickets** too, from 0 on each connection.
struct WorkerState: ClientRole {
    struct Batch {
        let tickets: Range<UInt64>
        /// The inputs of each request in turn, until the batch starts.
        var inputs: [Item]
        /// True if a worker has died with this request. The worker then confirms its start.
        let isSuspect: Bool
        /// True if the worker may keep large results, and send only references to them.
        let mayKeep: Bool
        /// The tickets of the requests whose inputs could not be fetched. The stage does not see these requests.
        var incomplete: [UInt64] = []
    }

    /// The progress of the greeting on the present connection.
    private enum Phase {
        case awaitingWelcome
        /// The worker still runs batches of an earlier connection, so it has not sent `ready` yet.
        case welcomed
        case ready
    }

    let hello: Hello
    var outbox: [Packet] = []
    /// The results that this worker keeps for other workers.
    let keptResults = KeptResults()
    private let inputCount: Int
    private var arrived: Deque<Batch> = []
    private var running: [Batch] = []
    private var notices: [Item] = []
    private var nextTicket: UInt64 = 0
    /// The first ticket of the present connection.
    private(set) var firstTicket: UInt64 = 0
    private var phase = Phase.awaitingWelcome
    private var isLeaving = false

    init(_ graph: Graph, stage: Int, _ launched: Launched?) {
        hello = .worker(graph, stage: stage, launched)
        inputCount = graph.stages[stage].inputs.count
    }

    var hasNews: Bool { !arrived.isEmpty || !notices.isEmpty }

    /// Starts the next batch and returns its inputs, or returns notices about the batches that run.
    mutating func take() -> [Item]? {
        guard var batch = arrived.popFirst() else { return notices.isEmpty ? nil : exchange(&notices, with: []) }
        if batch.isSuspect { outbox.append(Packet(.started(batch.tickets.lowerBound - firstTicket))) }
        defer { running.append(batch) }
        return exchange(&batch.inputs, with: [])
    }

    mutating func noteIncomplete(_ ticket: UInt64) {
        if let index = index(of: ticket) { running[index].incomplete.append(ticket) }
    }

    /// Asks for a further batch while others run.
    mutating func ask() {
        if phase == .ready { outbox.append(Packet(.ready)) }
    }

    mutating func leave() {
        isLeaving = true
        if phase != .awaitingWelcome { outbox.append(Packet(.leave)) }
    }

    mutating func yield(_ piece: Value, for ticket: UInt64, isLast: Bool) {
        guard ticket >= firstTicket, index(of: ticket) != nil else { return }
        outbox.append(Packet(.piece(ticket - firstTicket, isLast: isLast), [piece]))
    }

    /// Ends the batch that has a ticket, with a value for each request that is not incomplete.
    ///
    /// - Parameter keep: Replaces a large result by a reference.
    mutating func finish(_ ticket: UInt64, with results: [Value], keep: (Value) -> Value) {
        guard let batch = end(ticket) else { return }
        let first = batch.tickets.lowerBound
        let expected = batch.tickets.count - batch.incomplete.count
        guard results.count == expected else {
            let error = PipelineError(
                .stageFailed, "it has returned \(results.count) results for \(expected) requests. Return one for each.")
            return outbox.append(Packet(.failed(first - firstTicket, error)))
        }
        var values = results
        if batch.mayKeep { values = values.map(keep) }
        for ticket in batch.incomplete { values.insert(.lost, at: Int(ticket - first)) }
        outbox.append(Packet(.results(first - firstTicket), values))
    }

    mutating func fail(_ ticket: UInt64, _ reason: String) {
        if end(ticket) != nil {
            outbox.append(Packet(.failed(ticket - firstTicket, PipelineError(.stageFailed, reason))))
        }
    }

    private func index(of ticket: UInt64) -> Int? { running.firstIndex { $0.tickets.contains(ticket) } }

    /// Removes a batch, and returns it if the present dispatcher waits for it.
    private mutating func end(_ ticket: UInt64) -> Batch? {
        guard let index = index(of: ticket) else { return nil }
        let batch = running.remove(at: index)
        sendReadyIfIdle()
        return ticket >= firstTicket ? batch : nil
    }

    private mutating func sendReadyIfIdle() {
        guard phase == .welcomed, running.isEmpty else { return }
        phase = .ready
        ask()
    }

    mutating func receive(_ packet: Packet, at time: Int64) {
        switch packet.message {
        case .welcome:
            if phase == .awaitingWelcome { phase = .welcomed }
            if isLeaving { leave() }
            sendReadyIfIdle()
        case .batch(let isSuspect, let mayKeep, let plain):
            let tickets = nextTicket..<nextTicket + UInt64(packet.values.count / inputCount)
            nextTicket = tickets.upperBound
            let inputs = packet.values.enumerated().map { index, value in
                let place = UInt64(index / inputCount)
                return Item(
                    tickets.lowerBound + place, value, kind: plain.contains(place) ? .inputForPlainResult : .value)
            }
            arrived.append(Batch(tickets: tickets, inputs: inputs, isSuspect: isSuspect, mayKeep: mayKeep))
        case .consumed(let ticket): notices.append(Item(firstTicket &+ ticket, kind: .consumed))
        case .cancel(let ticket): notices.append(Item(firstTicket &+ ticket, kind: .withdrawn))
        case .release(let numbers): keptResults.remove(numbers)
        // A dispatcher sends the other messages only to callers and launchers.
        default: break
        }
    }

    mutating func disconnect() {
        notices += running.flatMap(\.tickets).filter { $0 >= firstTicket }.map { Item($0, kind: .withdrawn) }
        arrived = []
        firstTicket = nextTicket
        phase = .awaitingWelcome
        keptResults.removeAll()
    }

    func tick(at time: Int64, problem: String?) {}
}
