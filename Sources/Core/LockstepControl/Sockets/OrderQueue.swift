import Synchronization

/// The orders that any thread gives to a ``SocketLoop``.
package final class OrderQueue<Order: Sendable>: Sendable {
    package let wake: PollWake
    /// Nil once the queue is closed.
    private let orders = Mutex<[Order]?>([])

    package init() throws(RendezvousError) { wake = try PollWake() }

    /// True once the loop has ended.
    package var isClosed: Bool { orders.withLock { $0 == nil } }

    /// True if the loop runs, and no order waits for it.
    package var isEmpty: Bool { orders.withLock { $0?.isEmpty == true } }

    /// Adds an order and wakes the loop. Returns false if the loop has ended.
    @discardableResult
    package func give(_ order: Order) -> Bool {
        let count = orders.withLock { orders in
            orders?.append(order)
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
    package func take() -> [Order] { orders.withLock { $0 == nil ? nil : exchange(&$0, with: []) } ?? [] }

    /// Refuses further orders, and returns the orders that were not taken.
    func close() -> [Order] {
        wake.close()
        return orders.withLock { $0.take() } ?? []
    }
}
