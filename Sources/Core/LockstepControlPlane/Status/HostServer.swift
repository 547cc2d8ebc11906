import Glibc
import Synchronization

/// Answers processes of the same user on this host, at addresses of the node: one thread listens, and each connection is a task.
package final class HostServer: Sendable {
    /// One address of the node, and its answer to each connection.
    package final class Service: Sendable {
        /// The connections that are answered at once; more are closed.
        private static let connectionsMax = 8

        fileprivate let address: String
        private let answer: @Sendable (LocalSocket) async -> Void
        private let connections = Atomic<Int>(0)

        /// - Parameter answer: Answers one connection, which is closed when it returns.
        package init(at address: String, _ answer: @escaping @Sendable (LocalSocket) async -> Void) {
            self.address = address
            self.answer = answer
        }

        package var use: ResourceUse {
            ResourceUse(.commandConnections, connections.load(ordering: .relaxed), of: Self.connectionsMax)
        }

        fileprivate func serve(_ socket: LocalSocket) {
            // A socket whose owner is unknown counts as another user's.
            guard (try? socket.peer())?.user == getuid() else { return }
            guard connections.wrappingAdd(1, ordering: .relaxed).newValue <= Self.connectionsMax else {
                connections.wrappingSubtract(1, ordering: .relaxed)
                return
            }
            Task {
                defer { connections.wrappingSubtract(1, ordering: .relaxed) }
                await answer(socket)
            }
        }
    }

    private let wake: PollWake
    private let isStopped = Atomic<Bool>(false)

    /// Listens until ``stop()``.
    package init(_ services: [Service]) throws(RendezvousError) {
        // The thread alone keeps the listeners, so that the addresses are free when it ends.
        let listeners = try services.map { service throws(RendezvousError) in
            try LocalListener(atFree: service.address)
        }
        wake = try PollWake()
        _ = try BlockingThread.make(name: "lockstep-status") { self.run(listeners, services) }
    }

    /// Ends the thread.
    package func stop() {
        isStopped.store(true, ordering: .sequentiallyConsistent)
        wake.wake()
    }

    /// Only accepts: the connections belong to their tasks, so there is nothing for a ``SocketLoop`` to serve.
    private func run(_ listeners: [LocalListener], _ services: [Service]) {
        var listeners = listeners
        while true {
            var polled = listeners.map(\.polled) + [pollfd(reading: wake.reader)]
            pollDescriptors(&polled, until: listeners.compactMap(\.restsUntil).min())
            if isStopped.load(ordering: .sequentiallyConsistent) { return wake.close() }
            for (index, service) in services.enumerated() {
                listeners[index].endRestIfDue()
                for case let socket as LocalSocket in listeners[index].acceptAll().map(\.socket) {
                    service.serve(socket)
                }
            }
        }
    }
}
