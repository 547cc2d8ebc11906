import DequeModule
import Glibc
import Lockstep
import Synchronization

/// One end of a connection between a simulated client and a simulated node. The simulation carries the bytes to the
/// other end.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
package final class SimulatedSocket: ControlSocket, @unchecked Sendable {
    private let carry: ([UInt8]?) -> Void
    private let wake: PollWake
    private var arrived: Deque<[UInt8]> = []
    private var hasEnded = false

    /// - Parameter carry: Takes each message for the other end, and nil when this end is closed.
    /// - Throws: If this process has no descriptors left.
    package init(carry: @escaping ([UInt8]?) -> Void) throws {
        self.carry = carry
        wake = try PollWake()
    }

    deinit { carry(nil) }

    /// Queues a message from the other end; nil means that the other end has closed.
    package func arrive(_ message: [UInt8]?) {
        if let message { arrived.append(message) } else { hasEnded = true }
        wake.wake()
    }

    package func send(_ bytes: [UInt8], numbers: [Int32]) -> Int32 {
        guard !hasEnded else { return -EPIPE }
        carry(bytes)
        return 0
    }

    package func receive() -> ControlArrival {
        if let message = arrived.popFirst() { return .message(message, []) }
        guard !hasEnded else { return .closed }
        wake.clear()
        return .nothing
    }

    package func polled(forRoom wantsRoom: Bool) -> pollfd { pollfd(reading: wake.reader) }

    package func peer() -> (user: UInt32, process: Int32) { (getuid(), 0) }

    package var isOnOneHost: Bool { false }
}

/// The listener at which simulated clients connect.
struct SimulatedListener: ControlListener {
    let waiting: OrderQueue<SimulatedSocket>

    var polled: pollfd { pollfd(reading: waiting.wake.reader) }

    func acceptAll() -> [IncomingSocket] {
        waiting.wake.clear()
        return waiting.take().map { IncomingSocket(socket: $0) }
    }
}
