import Lockstep
import Synchronization

/// The offsets that a ``Consumer`` has reached in one generation.
final class ConsumerProgress: Sendable {
    private struct State {
        /// The offset after the last event that has been handled, by partition.
        var offsets: [Int: Int]
        /// The offsets of the last commit that has succeeded.
        var committed: [Int: Int] = [:]
        var isInDoubt = false
    }

    /// The time between two reports. After a crash, another member handles the events of this time again.
    static let reportInterval = Duration.seconds(1)

    let membership: ConsumerGroup.Membership
    private let streams: Streams
    private let topic: Topic
    private let state: Mutex<State>

    init(_ membership: ConsumerGroup.Membership, of topic: Topic, in streams: Streams, offsets: [Int: Int]) {
        self.streams = streams
        self.membership = membership
        self.topic = topic
        state = Mutex(State(offsets: offsets))
    }

    /// True if the last report has failed, or has found that the generation is over.
    var isInDoubt: Bool { state.withLock { $0.isInDoubt } }

    /// Notes that the events before some offsets have been handled.
    func reach(_ offsets: [Int: Int]) { state.withLock { $0.offsets = offsets } }

    /// Notes that an event has been handled.
    func pass(_ delivery: StreamDelivery) {
        state.withLock { $0.offsets[delivery.partition] = delivery.offsets.upperBound }
    }

    /// Reports until the task is cancelled.
    func reportRegularly() async {
        // A failed report sets `isInDoubt`, so the reading task reports again and gets the error. A cancellation ends the loop.
        while (try? await Task.sleep(for: Self.reportInterval)) != nil { _ = try? await report() }
    }

    /// Commits the offsets, and sends a heartbeat. Returns false if the member has to join again.
    func report() async throws -> Bool {
        let (offsets, committed) = state.withLock { ($0.offsets, $0.committed) }
        var isCurrent = false
        defer { state.withLock { $0.isInDoubt = !isCurrent } }
        do {
            if offsets != committed {
                try await streams.commit(offsets.map { (topic[$0.key], $0.value, "") }, as: membership)
                state.withLock { $0.committed = offsets }
            }
            try await streams.heartbeat(membership)
            isCurrent = true
        } catch StreamError.rebalancing, StreamError.staleGeneration, StreamError.unknownMember {
            // The member joins again.
        }
        return isCurrent
    }
}
