/// The dispatcher's record of one connected worker. Times are in nanoseconds.
final class ConnectedWorker {
    enum Phase: Equatable {
        /// The worker has not sent `ready` yet.
        case starting
        /// The worker can take a batch.
        case asking
        /// The worker has got a batch since it has last asked for one.
        case occupied
        /// The worker finishes its batches, and takes no others.
        case leaving
    }

    let peer: Peer
    /// Nil if no launcher has started the worker.
    let launched: Launched?
    var phase = Phase.starting
    var batches: [Batch] = []
    /// The time since which the worker has been starting, or has had some batch.
    var busySince: Int64
    var nextTicket: UInt64 = 0
    /// The number of single requests for which the stage has thrown an error since this worker's last result.
    var failuresInRow = 0

    init(_ peer: Peer, _ launched: Launched?, at time: Int64) {
        self.peer = peer
        self.launched = launched
        busySince = time
    }

    /// True if the worker counts against the size of its pool.
    var isRunning: Bool { !batches.isEmpty && phase != .leaving }

    var isStreaming: Bool { batches.contains { $0.requests.contains { $0.stream != nil && !$0.hasEnded } } }

    func indexOfBatch(with ticket: UInt64) -> Int? { batches.firstIndex { $0.tickets.contains(ticket) } }

    /// Returns the longest time for which the worker has owed some progress. A stream may wait for its caller for any time.
    func silentTime(at time: Int64) -> Int64 {
        guard phase != .starting else { return time - busySince }
        for index in batches.indices where batches[index].requests.contains(where: \.hasUnconsumedPieces) {
            batches[index].lastProgress = time
        }
        return batches.map { time - $0.lastProgress }.max() ?? 0
    }
}
