import Synchronization

/// The orders that any thread gives to a ``SocketLoop``.
package final class OrderQueue<Order: Sendable>: Sendable {
    package let wake: PollWake
    /// Nil once the queue is closed.
    private let orders = Mutex<[Order]?>([])
    /// True while `orders` is empty and not nil. It changes under their lock, and polling threads read it without that lock.
    private let isIdle = Atomic(true)

    package init() throws(RendezvousError) { wake = try PollWake() }

    /// True once the loop has ended.
    package var isClosed: Bool { orders.withLock { $0 == nil } }

    /// True if the loop runs, and no order waits for it.
    package var isEmpty: Bool { isIdle.load(ordering: .acquiring) }

    /// Adds an order and wakes the loop. Returns false if the loop has ended.
    @discardableResult
    package func give(_ order: Order) -> Bool {
        let count = orders.withLock { orders in
            orders?.append(order)
            isIdle.store(false, ordering: .releasing)
            return orders?.count
        }
        // Later orders are taken together with the first.
        if count == 1 { wake.wake() }
        return count != nil
    }

    /// Gives an order that asks for the fill of the loop's buffers. Returns nil if the loop does not answer in a moment.
    package func askForResources(_ order: (PendingReply) -> Order) async -> [ResourceUse]? {
        let reply = PendingReply(onCancel: .ends)
        // The only errors are the timeout and a cancellation.
        return try? await reply.value(as: [ResourceUse].self, within: .milliseconds(100), or: "") { give(order(reply)) }
    }

    /// Removes and returns all orders. The loop clears ``wake`` before this call, never after it.
    package func take() -> [Order] {
        orders.withLock { orders in
            guard let taken = orders else { return [] }
            orders = []
            isIdle.store(true, ordering: .releasing)
            return taken
        }
    }

    /// Refuses further orders, and returns the orders that were not taken.
    func close() -> [Order] {
        wake.close()
        return orders.withLock { orders in
            isIdle.store(false, ordering: .releasing)
            return orders.take() ?? []
        }
    }
}
