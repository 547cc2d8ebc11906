import LockstepProtocol
import Synchronization

/// Code that runs under the locks of a member, which has to end before other members may take those locks.
@_spi(Services)
public protocol Holder: AnyObject, Sendable {
    /// Cancels all work under the present holds. It must not block, and must not run code of the user.
    func cancelAll()

    /// True while cancelled work has not ended, and the time for which the cluster would wait for that work has not passed.
    var isEnding: Bool { get }
}

/// The time up to which a majority of the voters has confirmed the holds of one incarnation. The membership's thread publishes it.
package final class HoldLease: Sendable {
    private let confirmedAt = Atomic<Int64>(now())
    private let isRevoked = Atomic(false)
    private let retained: RetainedState

    init(_ retained: RetainedState) { self.retained = retained }

    /// Publishes ``MembershipMachine/holdsConfirmedAt``, on the monotonic clock.
    package func confirm(at time: Int64) { confirmedAt.store(time, ordering: .releasing) }

    /// The nanoseconds for which a view without this member may have existed; `.max` once the holds are revoked.
    var age: Int64 {
        guard !isRevoked.load(ordering: .sequentiallyConsistent) else { return .max }
        let confirmedAt = confirmedAt.load(ordering: .acquiring)
        return confirmedAt == .max ? 0 : max(0, now() - confirmedAt)
    }

    /// Ends all holds of this incarnation, and returns true once their work has ended. Other members free the locks of a member
    /// that has left or died at once, so the member must not look like either before that.
    @discardableResult
    package func revoke() -> Bool {
        let holders = retained.holders
        if !isRevoked.exchange(true, ordering: .sequentiallyConsistent) {
            for holder in holders { holder.cancelAll() }
        }
        return !holders.contains(where: \.isEnding)
    }
}
