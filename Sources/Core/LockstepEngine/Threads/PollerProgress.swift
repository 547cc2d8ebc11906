import Synchronization

/// A poller's current activity, for other threads to watch. Only the thread turning its loop writes it, with plain
/// stores.
package final class PollerProgress: Sendable {
    private let steps = Atomic<UInt64>(0)
    private let isParked = Atomic<Bool>(false)
    private let groupIndex = Atomic<Int>(Snapshot.noGroup)
    private let method = Atomic<UInt32>(0)
    private let size = Atomic<Int>(0)

    package init() {}

    /// The poller's activity at the time it was read.
    package struct Snapshot: Sendable, Equatable {
        /// The index while the poller is in no group.
        fileprivate static let noGroup = -1
        /// The index while the poller replays a history.
        fileprivate static let replay = -2

        /// The step count, which differs at any later step.
        let steps: UInt64
        /// True if the poller sleeps, or is about to.
        let isParked: Bool
        /// The index of the group that the poller delivers to; nil if it is not delivering.
        package let groupIndex: Int?
        /// True if the poller runs updates from the log again.
        package let isReplaying: Bool
        /// The number of the method that the poller runs or ran last, 0 if there was none in this group.
        package let method: UInt32
        /// The size of that call in bytes.
        package let size: Int
    }

    var snapshot: Snapshot {
        let groupIndex = groupIndex.load(ordering: .relaxed)
        return Snapshot(
            steps: steps.load(ordering: .relaxed), isParked: isParked.load(ordering: .relaxed),
            groupIndex: groupIndex < 0 ? nil : groupIndex, isReplaying: groupIndex == Snapshot.replay,
            method: method.load(ordering: .relaxed),
            size: size.load(ordering: .relaxed)
        )
    }

    // MARK: - On the poller

    func begin(groupIndex number: Int) {
        method.store(0, ordering: .relaxed)
        groupIndex.store(number, ordering: .relaxed)
        step()
    }

    /// Notes a replay, which lasts until ``endGroup()``.
    func beginReplay() { begin(groupIndex: Snapshot.replay) }

    func endGroup() { groupIndex.store(Snapshot.noGroup, ordering: .relaxed) }

    @inline(__always)
    func begin(method number: UInt32, size byteCount: Int = 0) {
        method.store(number, ordering: .relaxed)
        size.store(byteCount, ordering: .relaxed)
        step()
    }

    @inline(__always)
    func step() { steps.store(steps.load(ordering: .relaxed) &+ 1, ordering: .relaxed) }

    package func park() { isParked.store(true, ordering: .relaxed) }

    func unpark() {
        isParked.store(false, ordering: .relaxed)
        step()
    }
}
