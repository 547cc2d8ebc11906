import Glibc
import Synchronization

/// Connections of one purpose that have come in from other hosts, for a thread that polls.
package final class StreamQueue: ControlListener, Sendable {
    private struct State {
        var waiting: [IncomingStream] = []
        var isOpen = false
    }

    private let state = Mutex(State())
    private let wake: PollWake

    init() throws(RendezvousError) { wake = try PollWake() }

    /// Sets whether connections are accepted; while the queue is closed, they are ended at once.
    package func setOpen(_ isOpen: Bool) {
        state.withLock { state in
            state.isOpen = isOpen
            if !isOpen { state.waiting = [] }
        }
    }

    /// Queues a connection. Returns false if the queue is closed, or too many connections wait.
    func add(_ stream: IncomingStream) -> Bool {
        state.withLock { state in
            guard state.isOpen, state.waiting.count < ControlLimit.connectionsMax else { return false }
            state.waiting.append(stream)
            wake.wake()
            return true
        }
    }

    package var polled: pollfd { pollfd(reading: wake.reader) }

    /// Takes the queued connections, each with its purpose.
    func takeAll() -> [IncomingStream] {
        wake.clear()
        return state.withLock { state in
            defer { state.waiting = [] }
            return state.waiting
        }
    }

    package func acceptAll() -> [IncomingSocket] {
        takeAll().map { IncomingSocket(socket: $0.socket, channel: $0.purpose.channel) }
    }
}

/// An incoming connection and its purpose.
package struct IncomingStream: Sendable {
    let socket: any StreamSocket
    let purpose: StreamPurpose

    package init(socket: any StreamSocket, purpose: StreamPurpose) {
        self.socket = socket
        self.purpose = purpose
    }
}
