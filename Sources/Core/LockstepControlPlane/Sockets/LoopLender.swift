/// Lets any thread use a ``SocketLoop`` while the loop's own thread sleeps. Waking that thread takes longer than sending a message.
///
/// `@unchecked Sendable`: only the holder of the lock touches the loop.
package final class LoopLender<Loop: SocketLoop>: @unchecked Sendable {
    private weak var loop: Loop?
    private let lock: LoopLock
    package let orders: OrderQueue<Loop.Order>

    package init(_ loop: Loop) {
        self.loop = loop
        lock = loop.sockets.lock
        orders = loop.sockets.orders
    }

    /// Runs `body`, which must not end the loop. Returns nil, and runs nothing, if the loop is in use or has earlier orders.
    @discardableResult
    package func borrow<Value>(_ body: (Loop) -> Value) -> Value? {
        guard let loop = take() else { return nil }
        defer { giveBack(loop) }
        return body(loop)
    }

    private func take() -> Loop? {
        guard lock.takeIfFree() else { return nil }
        if orders.isEmpty, let loop { return loop }
        lock.letGo()
        return nil
    }

    private func giveBack(_ loop: Loop) {
        loop.sockets.wake(by: loop.nextDeadline ?? .max)
        lock.letGo()
    }
}
