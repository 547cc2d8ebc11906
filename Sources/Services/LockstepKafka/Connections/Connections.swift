import NIOCore
import Synchronization

/// The open connections of a server, with the bytes that each connection holds.
final class Connections: Sendable {
    /// The error for a connection beyond the limit.
    struct TooMany: Error {}

    /// The memory for a batch above ``responseBytesMax``, until this object is released or its time is up.
    final class Permit: Sendable {
        private let connections: Connections

        fileprivate init(of connections: Connections) { self.connections = connections }

        deinit { connections.state.withLock { [id = ObjectIdentifier(self)] in $0.permits[id] = nil } }
    }

    private struct Entry {
        let connection: Connection
        /// The bytes of the connection's requests, or of its response.
        var bytes = 0
    }

    private struct State {
        /// The connections by their channels.
        var entries: [ObjectIdentifier: Entry] = [:]
        /// The bytes of all entries together.
        var bytes = 0
        var permits: [ObjectIdentifier: (bytes: Int, end: ContinuousClock.Instant)] = [:]
    }

    /// The bounds of ``responseBytesMax``. A smaller response wastes round trips, and a larger response delays other connections.
    private static let responseSizes = (64 << 10)...(4 << 20)
    /// The number of copies of a response that are allowed for, on its way from the replica to the socket.
    private static let copiesPerResponse = 8
    /// The longest wait for a permit, which is well below the time limit of a client's request, and the pause between two attempts.
    private static let permitWaitMax = Duration.seconds(5)
    private static let permitPause = Duration.milliseconds(5)
    /// The time after which a batch only waits for a client that does not read. It then counts among the bytes of its connection.
    private static let permitTime = Duration.seconds(2)

    private let countMax: Int
    private let bytesMax: Int
    private let state = Mutex(State())

    init(countMax: Int, bytesMax: Int) {
        self.countMax = countMax
        self.bytesMax = bytesMax
    }

    /// The size of a response with which all connections together stay within their limit.
    var responseBytesMax: Int {
        let count = state.withLock { max(1, $0.entries.count) }
        let share = bytesMax / (Self.copiesPerResponse * count)
        return min(max(share, Self.responseSizes.lowerBound), Self.responseSizes.upperBound)
    }

    /// Waits until few large batches are on their way to their clients. Returns nil after a long wait.
    func waitForPermit(bytes: Int) async throws -> Permit? {
        let deadline = ContinuousClock.now + Self.permitWaitMax
        let permit = Permit(of: self)
        while case let present = ContinuousClock.now, present < deadline {
            let isGranted = state.withLock { state in
                let permitted = state.permits.values.filter { $0.end > present }.map(\.bytes).reduce(0, +)
                guard permitted <= bytesMax / Self.copiesPerResponse else { return false }
                state.permits[ObjectIdentifier(permit)] = (bytes, present + Self.permitTime)
                return true
            }
            if isGranted { return permit }
            try await Task.sleep(for: Self.permitPause)
        }
        return nil
    }

    /// Counts a connection until its channel closes.
    func add(_ connection: Connection) throws {
        let channel = connection.channel
        let id = ObjectIdentifier(channel)
        try state.withLock { state in
            guard state.entries.count < countMax else { throw TooMany() }
            state.entries[id] = Entry(connection: connection)
        }
        channel.closeFuture.whenComplete { _ in
            self.state.withLock { state in
                if let entry = state.entries.removeValue(forKey: id) { state.bytes -= entry.bytes }
            }
        }
    }

    /// Notes the bytes of a connection. If all connections together now have too many, closes the connection with the most.
    func note(_ bytes: Int, of channel: any Channel) {
        let id = ObjectIdentifier(channel)
        let largest: Entry? = state.withLock { state in
            guard let former = state.entries[id]?.bytes else { return nil }
            state.entries[id]?.bytes = bytes
            state.bytes += bytes - former
            guard bytes > former, state.bytes > bytesMax else { return nil }
            return state.entries.values.max { $0.bytes < $1.bytes }
        }
        largest?.connection.channel.close(promise: nil)
    }

    private var all: [Connection] { state.withLock { $0.entries.values.map(\.connection) } }

    var isEmpty: Bool { state.withLock { $0.entries.isEmpty } }

    func closeAll() { for connection in all { connection.channel.close(promise: nil) } }

    /// Closes each connection as soon as it owes its client no answer.
    func stopAll() { for connection in all { connection.stop() } }
}
