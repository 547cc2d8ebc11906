import Lockstep
import NIOCore

/// Keeps the replies to reads within the memory of a node's container. A large read waits until the other large replies are sent.
@RedisLoop
final class ReplyMemory {
    /// The size of a reply that never waits.
    private static let smallBytes = 64 << 10
    /// The unsent bytes whose end is not worth a wait.
    private static let negligibleBytes = 1 << 20
    /// The copies of a reply at its peak, if it comes from one replica of this node, and otherwise.
    private static let localCopies = 3
    private static let remoteCopies = 8
    /// The memory that large replies leave to the program's code. The node does not count those pages, but would have to read them again.
    private static let codeBytes = 64 << 20
    /// The number of queries at once that the limit of their first attempts allows for.
    private static let concurrentQueries = 64
    /// The number of large copies between shards that are allowed for. The copies of each node pass through the other nodes too.
    private static let concurrentLoans = 3
    private static let pollInterval = TimeAmount.milliseconds(5)
    /// The time for which a client may read nothing of its replies while other reads wait for their memory.
    private static let stallMax = TimeAmount.seconds(2)
    /// The longest wait of a read.
    static let waitMax = TimeAmount.seconds(30)

    private struct Waiter {
        /// A size that the reply is known to exceed.
        let bytes: Int
        let deadline: NIODeadline
        let resume: () -> Void
    }

    private let node: Node
    /// The memory of a container beyond the node's memory limit; nil without such a limit.
    private let reserveBytes: Int?
    private var unsentBytes = 0
    /// The connections with unsent bytes, each with the time at which it has last got rid of some.
    private var senders: [ObjectIdentifier: (connection: Connection, progress: NIODeadline)] = [:]
    private var isLargeQueryRunning = false
    private var waiters: [Waiter] = []

    init(of node: Node, memoryLimit: Int?) {
        self.node = node
        reserveBytes = memoryLimit.map { $0 / 4 }
    }

    var isLimited: Bool { reserveBytes != nil }

    /// The most bytes that a reply from a replica of this node may have now; nil without a memory limit.
    var localBytesMax: Int? {
        guard let reserveBytes, let free = node.freeContainerBytes else { return nil }
        // The server closes a connection if all buffers together exceed the reserve.
        let buffers = reserveBytes - reserveBytes / 8 - unsentBytes
        let usable = max(reserveBytes, free - Self.codeBytes)
        return max(Self.smallBytes, min(buffers, (usable - 2 * unsentBytes) / Self.localCopies))
    }

    /// The most bytes that a reply may have now if it is encoded on its way, or cannot wait for its turn; nil without a memory limit.
    func remoteBytesMax(fromEachOf shards: Int) -> Int? {
        guard isLimited, let free = node.freeContainerBytes else { return nil }
        return max(Self.negligibleBytes, free / (Self.remoteCopies * max(1, shards)))
    }

    /// The most bytes of a query's reply without ``beginLargeQuery(for:above:until:)``.
    var concurrentBytesMax: Int? { localBytesMax.map { max(Self.smallBytes, $0 / Self.concurrentQueries) } }

    /// Returns the most bytes that a request may copy between some shards now; nil without a memory limit.
    ///
    /// - Parameter hasTurn: True after ``beginLargeQuery(for:above:until:)``.
    func loanBytesMax(among shards: Int, hasTurn: Bool) -> Int? {
        remoteBytesMax(fromEachOf: max(shards, Self.concurrentLoans)).map {
            hasTurn ? $0 : max(Self.smallBytes, $0 / Self.concurrentQueries)
        }
    }

    /// True if ``localBytesMax`` will rise when the clients have read their replies.
    var isWorthWaiting: Bool { unsentBytes > Self.negligibleBytes }

    /// Notes that the unsent bytes of a connection have changed.
    func noteUnsent(_ change: Int, of connection: Connection) {
        guard isLimited else { return }
        unsentBytes += change
        let id = ObjectIdentifier(connection)
        guard change < 0 || senders[id] == nil else { return }
        senders[id] = connection.unsentBytes > 0 ? (connection, .now()) : nil
    }

    /// Calls `resume` when a reply of more than some bytes is worth another attempt, and at the latest at a deadline.
    func wait(for connection: Connection, above bytes: Int, until deadline: NIODeadline, resume: @escaping () -> Void) {
        connection.readsAllInput = true
        let waiter = Waiter(bytes: bytes, deadline: deadline) {
            connection.readsAllInput = false
            resume()
        }
        add(waiter)
    }

    /// Waits until no other large query runs, and a reply of more than some bytes is worth an attempt. Returns false at a deadline.
    func beginLargeQuery(for connection: Connection, above bytes: Int, until deadline: NIODeadline) async -> Bool {
        while isLargeQueryRunning || !isWorthAttempt(above: bytes), .now() < deadline {
            await withCheckedContinuation { task in
                wait(for: connection, above: bytes, until: deadline) { task.resume() }
            }
        }
        guard .now() < deadline else { return false }
        isLargeQueryRunning = true
        return true
    }

    func endLargeQuery() { isLargeQueryRunning = false }

    /// Each attempt builds the reply up to its limit, so a little more room is no reason for an attempt.
    private func isWorthAttempt(above bytes: Int) -> Bool {
        !isWorthWaiting || localBytesMax.map { $0 > bytes * 3 / 2 } != false
    }

    private func add(_ waiter: Waiter) {
        if waiters.isEmpty { _ = RedisLoop.schedule(at: .now() + Self.pollInterval) { self.poll() } }
        waiters.append(waiter)
    }

    private func poll() {
        for waiter in exchange(&waiters, with: []) {
            if isWorthAttempt(above: waiter.bytes) || .now() >= waiter.deadline { waiter.resume() } else { add(waiter) }
        }
        guard !waiters.isEmpty else { return }
        let stalled = senders.values.filter { .now() > $0.progress + Self.stallMax }.map(\.connection)
        stalled.filter { $0.unsentBytes > Self.smallBytes }.max { $0.unsentBytes < $1.unsentBytes }?.close()
    }
}
