import CLockstep
import LockstepFabric
import LockstepProtocol
import Logging
import Synchronization

/// Runs this node's part in the agreement on views, on a thread of its own: a slow update must never look like a dead
/// node. It steps the ``MembershipMachine``, and does what that says.
final class MembershipDriver: Sendable {
    private let inbox = Mutex(Inbox())
    private let waker: FabricWaker

    /// The shortest that the kernel knows, in nanoseconds.
    private static let slice: Int64 = 100_000

    private struct Inbox {
        var orders: [Order] = []
        var hasEnded = false
    }

    /// An order from another thread to the membership's thread.
    enum Order: Sendable {
        /// The memory of a node is here.
        case connected(MemberRecord, any PeerMemory)
        /// Every shard is frozen.
        case wedged(WedgeReport)
        /// The state of a group has come after that.
        case restored(group: Int, view: UInt64)
        case installed(view: UInt64)
        /// This learner wants to be a member.
        case ready
        /// A group has a new replica in the view after this.
        case requestView(UInt64)
        case leave
        /// This node does not leave yet.
        case stay
        /// The others have gone on to this view without this node.
        case replaced(view: UInt64)
        /// The operator says that these members have ended for good.
        case forget([String], PendingReply)
        case stop
    }

    init(region: SharedMemoryRegion) { waker = region.waker(of: .membership) }

    /// Leaves an order; false if the thread has ended.
    @discardableResult
    func tell(_ order: Order) -> Bool {
        let isTaken = inbox.withLock { inbox in
            if !inbox.hasEnded { inbox.orders.append(order) }
            return !inbox.hasEnded
        }
        if isTaken { waker.wake() }
        return isTaken
    }

    /// Starts the thread. It ends when the node is out of the cluster, or was told to stop.
    ///
    /// - Parameter fail: Receives the error if the loop cannot be made.
    func start(
        _ make: @escaping @Sendable () throws -> MembershipLoop,
        orElse fail: @escaping @Sendable (LockstepError) -> Void
    ) throws(LockstepError) {
        do {
            _ = try BlockingThread(name: "lockstep-member") { [self] in
                // The thread runs for microseconds and then sleeps. On busy cores it should not wait behind threads
                // that run longer: a dying process holds its core for milliseconds. A real-time priority would do more,
                // but starves all other threads on a host with hardly any processor left: the updates that the
                // heartbeats vouch for then stall. A kernel without slices does without.
                _ = lockstep_slice(Self.slice)
                do {
                    try make().run(takeOrders)
                } catch {
                    fail(LockstepError(.unsupportedHost, "\(error)", cause: error))
                }
                let left = inbox.withLock { inbox in
                    inbox.hasEnded = true
                    return inbox.orders
                }
                for case .forget(_, let reply) in left { reply.fail(LockstepError.hasLeft) }
            }
        } catch {
            throw LockstepError(.unsupportedHost, error.description, cause: error)
        }
    }

    private func takeOrders() -> [Order] {
        inbox.withLock { inbox in
            defer { inbox.orders = [] }
            return inbox.orders
        }
    }
}
